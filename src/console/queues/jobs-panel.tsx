/** The jobs of a queue in one state, a page at a time. */
import { useState } from 'preact/hooks';
import { sortedDeadLettersMax } from '../../libraries/queue/jobs/dead-letters.ts';
import { asText } from '../../libraries/queue/jobs/job-text.ts';
import type { JobCounts, JobInfo, JobState } from '../../libraries/queue/jobs/records.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { formatCount } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromText } from '../keys/key.ts';
import { jobStates, queueHref, type QueueName } from '../route.ts';
import { Button, Empty, ErrorNote, Field, Form, Note, Table } from '../ui/parts.tsx';
import { useRepeated } from '../ui/use-poll.ts';
import { BulkDialog } from './bulk-dialog.tsx';
import { JobDialog } from './job-dialog.tsx';
import { JobTime } from './queue-parts.tsx';
import { readerOf } from './queues.ts';

interface JobsPanelProps {
  readonly queue: QueueName;
  readonly state: JobState;
  readonly counts: JobCounts | undefined;
  readonly canWrite: boolean;
  readonly onChange: () => void;
}

const jobsPerPage = 25;
const previewCharactersMax = 200;
const labels = { waiting: 'Waiting', delayed: 'Delayed', active: 'Active', dead: 'Dead', completed: 'Completed' };
const timeLabels = { waiting: 'Due', delayed: 'Due', active: false, dead: 'Failed', completed: 'Completed' } as const;

export function JobsPanel({ queue, state, counts, canWrite, onChange }: JobsPanelProps) {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const cursor = cursors.at(-1);
  const readPage = async (signal: AbortSignal) =>
    (await readerOf(queue, signal)).page({ state, limit: jobsPerPage, cursor });
  const { data: page, error, refresh } = useRepeated(cursor ?? '', readPage, { isCostly: true });
  const [wantedId, setWantedId] = useState('');
  const [inspected, inspect] = useState<string>();
  const [bulk, setBulk] = useState<'retry' | 'cancel'>();
  const [message, setMessage] = useState('');
  const jobs = page?.jobs ?? [];
  const hasKeys = jobs.some(({ key }) => key !== undefined);
  const next = page?.cursor;
  const isClearable = state !== 'active' && state !== 'completed';
  const timeLabel = timeLabels[state];

  function report(text: string): void {
    setMessage(text);
    refresh();
    onChange();
  }

  return (
    <section class="panel jobs" aria-label="Jobs">
      <div class="panel-head">
        <nav class="tabs grow" aria-label="States of jobs">
          {jobStates.map((each) => (
            <a key={each} href={queueHref(queue, each)} aria-current={each === state ? 'page' : undefined}>
              {labels[each]} {counts && each !== 'completed' && <span class="count">{formatCount(counts[each])}</span>}
            </a>
          ))}
        </nav>
        {canWrite && jobs.length > 0 && state === 'dead' && (
          <Button kind="small" onClick={() => setBulk('retry')}>
            Retry all…
          </Button>
        )}
        {canWrite && jobs.length > 0 && isClearable && (
          <Button kind="small" onClick={() => setBulk('cancel')}>
            Cancel all…
          </Button>
        )}
      </div>
      <ErrorNote error={error} />
      {state === 'dead' && counts !== undefined && counts.dead > sortedDeadLettersMax && (
        <Note tone="warn">
          There are too many dead letters to sort here. <code>flotilla queue jobs</code> lists the newest first.
        </Note>
      )}
      {jobs.length > 0 && (
        <Table
          label={`${labels[state]} jobs`}
          columns={[
            'Job',
            hasKeys && ['Key', 'wide'],
            [state === 'completed' ? 'Result' : 'Data', state === 'dead' ? 'wide' : ''],
            state !== 'completed' && ['Last error', state === 'dead' ? '' : 'wide'],
            ['Attempts', 'number wide'],
            timeLabel && [timeLabel, 'number wide'],
          ]}
        >
          {jobs.map((job) => (
            <JobRow key={job.id} job={job} state={state} showsKey={hasKeys} onInspect={() => inspect(job.id)} />
          ))}
        </Table>
      )}
      {jobs.length === 0 && error === undefined && <Empty>{page ? emptyText(state, cursor) : <Loading />}</Empty>}
      <div class="panel-foot row">
        <Form class="find-job" onSubmit={() => inspect(wantedId)}>
          <Field label="Job id" required value={wantedId} onText={setWantedId} />
          <Button type="submit" kind="small">
            Find
          </Button>
        </Form>
        <span class="grow good" role="status">
          {message}
        </span>
        {(cursor ?? next) !== undefined && (
          <>
            <Button kind="small" busy={cursor === undefined} onClick={() => setCursors(cursors.slice(0, -1))}>
              Previous page
            </Button>
            <Button kind="small" busy={next === undefined} onClick={() => setCursors([...cursors, next ?? ''])}>
              Next page
            </Button>
          </>
        )}
      </div>
      {inspected !== undefined && (
        <JobDialog
          queue={queue}
          id={inspected}
          canWrite={canWrite}
          onDone={report}
          onClose={() => inspect(undefined)}
        />
      )}
      {bulk !== undefined && isClearable && (
        <BulkDialog
          queue={queue}
          state={state}
          change={bulk}
          onEnded={() => report('')}
          onClose={() => setBulk(undefined)}
        />
      )}
    </section>
  );
}

function emptyText(state: JobState, cursor: string | undefined): string {
  if (cursor !== undefined) return 'No more jobs';
  return state === 'completed' ? 'No results. Workers keep them only with keepFor.' : `No ${state} jobs`;
}

interface JobRowProps {
  readonly job: JobInfo<string>;
  /** The state of the listing, which decides the columns. */
  readonly state: JobState;
  readonly showsKey: boolean;
  readonly onInspect: () => void;
}

function JobRow({ job, state, showsKey, onInspect }: JobRowProps) {
  const preview = (value: unknown): string => asText(value).slice(0, previewCharactersMax);
  return (
    <tr>
      <th scope="row">
        <Button kind="link" onClick={onInspect}>
          <KeyName name={keyFromText(job.id)} />
        </Button>
      </th>
      {showsKey && (
        <td class="job-key wide">{job.key !== undefined && <KeyName name={keyFromText(asText(job.key))} />}</td>
      )}
      <td class={state === 'dead' ? 'preview wide' : 'preview'}>
        <bdi>{preview(state === 'completed' ? JSON.stringify(job.result) : job.data)}</bdi>
      </td>
      {state !== 'completed' && (
        <td class={state === 'dead' ? 'preview' : 'preview wide'}>
          <bdi>{preview(job.error)}</bdi>
        </td>
      )}
      <td class="number wide">{asText(job.attempts)}</td>
      {state !== 'active' && (
        <td class="number wide">
          {job.blocked ? 'after its key' : <JobTime at={job.dueAt ?? job.failedAt ?? job.completedAt} />}
        </td>
      )}
    </tr>
  );
}
