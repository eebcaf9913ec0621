/** One queue: its state, jobs, workers and schedules. */
import { useState } from 'preact/hooks';
import { asText } from '../../libraries/queue/jobs/job-text.ts';
import type { JobState, WorkerInfo } from '../../libraries/queue/jobs/records.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyLabel } from '../keys/key.ts';
import type { QueueName } from '../route.ts';
import { covers, useAccess } from '../session/access.ts';
import { TokenLacks } from '../session/token-lacks.tsx';
import { FormDialog } from '../ui/dialog.tsx';
import { Button, Empty, ErrorNote, Facts, PageHead, Panel, Table } from '../ui/parts.tsx';
import { useRepeated } from '../ui/use-poll.ts';
import { JobsPanel } from './jobs-panel.tsx';
import { formatWait, QueueState } from './queue-parts.tsx';
import { adminOf, pathOf, prefixOf, readerOf, summaryOf, type QueueSummary } from './queues.ts';
import { SchedulesPanel } from './schedules-panel.tsx';

interface QueueViewProps {
  readonly queue: QueueName;
  readonly state: JobState;
}

export function QueueView({ queue, state }: QueueViewProps) {
  const { read, write } = useAccess();
  const canRead = covers(read, prefixOf(queue));
  const canWrite = canRead && covers(write, prefixOf(queue));
  const grant = keyLabel(prefixOf(queue));
  const [dialog, setDialog] = useState<'Pause' | 'Resume'>();
  const readQueue = async (signal: AbortSignal) => {
    const admin = await readerOf(queue, signal);
    const [summary, schedules] = await Promise.all([summaryOf(admin), admin.schedules()]);
    const isBlank = schedules.length === 0 && isUnused(summary);
    const isAbsent =
      isBlank && (await admin.page({ state: 'completed', limit: 1, cursor: undefined })).jobs.length === 0;
    return { summary, schedules, isAbsent };
  };
  const { data, error, refresh } = useRepeated(canRead ? pathOf(queue) : undefined, readQueue, { isCostly: true });
  const summary = data?.summary;
  const toggle = summary?.paused === true ? 'Resume' : 'Pause';
  const title = (
    <span class="breadcrumbs">
      <a href="#/queues">Queues</a>
      <span class="muted" aria-hidden="true">
        {' › '}
      </span>
      <KeyName name={pathOf(queue)} />
    </span>
  );
  return (
    <>
      <PageHead title={title}>
        {canWrite && summary && <Button onClick={() => setDialog(toggle)}>{toggle}…</Button>}
      </PageHead>
      <ErrorNote error={error} />
      {!canRead && <TokenLacks action="read this queue" lacks={`a read grant on ${grant}`} />}
      {canRead && !canWrite && <TokenLacks action="retry, cancel or pause here" lacks={`a write grant on ${grant}`} />}
      {canRead && (
        <>
          <div class="panel padded">
            {summary === undefined ? (
              <Loading />
            ) : data?.isAbsent === true ? (
              <p>
                <strong>No queue of this name was found.</strong> Check its spelling. A queue without jobs, workers or
                schedules stores nothing, so it looks the same.
              </p>
            ) : (
              <Facts rows={{ State: <QueueState summary={summary} />, 'Oldest wait': formatWait(summary) }} />
            )}
          </div>
          <JobsPanel
            key={state}
            queue={queue}
            state={state}
            counts={summary?.counts}
            canWrite={canWrite}
            onChange={refresh}
          />
          <div class="side-by-side">
            <WorkersPanel workers={summary?.workers} />
            <SchedulesPanel queue={queue} schedules={data?.schedules} canWrite={canWrite} onChange={refresh} />
          </div>
        </>
      )}
      {dialog !== undefined && (
        <FormDialog
          title={`${dialog} this queue?`}
          submit={dialog}
          onSubmit={() => (dialog === 'Pause' ? adminOf(queue).pause() : adminOf(queue).resume()).then(refresh)}
          onClose={() => setDialog(undefined)}
        >
          <p>
            {dialog === 'Pause'
              ? 'Workers finish their running jobs and start no more. Jobs can still be added.'
              : 'Workers start the waiting jobs.'}
          </p>
        </FormDialog>
      )}
    </>
  );
}

function isUnused({ counts, workers, paused }: QueueSummary): boolean {
  return !paused && workers.length === 0 && Object.values(counts).every((count) => count === 0);
}

function WorkersPanel({ workers }: { readonly workers: readonly WorkerInfo[] | undefined }) {
  return (
    <Panel title="Workers">
      {workers?.length ? (
        <Table label="Workers" columns={['Host', ['Process', 'number'], ['Concurrency', 'number']]}>
          {workers.map(({ id, host, pid, concurrency }) => (
            <tr key={id}>
              <th scope="row">
                <bdi>{asText(host)}</bdi>
              </th>
              <td class="number">{asText(pid)}</td>
              <td class="number">{asText(concurrency)}</td>
            </tr>
          ))}
        </Table>
      ) : (
        <Empty>{workers ? 'No workers' : <Loading />}</Empty>
      )}
    </Panel>
  );
}
