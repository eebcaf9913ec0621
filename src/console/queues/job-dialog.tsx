/** Shows one job with its data and error, and retries or cancels it. */
import { useState } from 'preact/hooks';
import { asText, errorTextOf } from '../../libraries/queue/jobs/job-text.ts';
import type { JobInfo } from '../../libraries/queue/jobs/records.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { KeyName } from '../keys/entry-parts.tsx';
import { formatJson } from '../keys/json-format.ts';
import { keyFromText, keyLabel } from '../keys/key.ts';
import type { QueueName } from '../route.ts';
import { Dialog, useDialogAction } from '../ui/dialog.tsx';
import { Button, ErrorNote, Facts, Note, Scroll } from '../ui/parts.tsx';
import { useRepeated } from '../ui/use-poll.ts';
import { JobTime } from './queue-parts.tsx';
import { adminOf } from './queues.ts';

interface JobDialogProps {
  readonly queue: QueueName;
  readonly id: string;
  readonly canWrite: boolean;
  /** Receives a message that says what was done. */
  readonly onDone: (message: string) => void;
  readonly onClose: () => void;
}

const shownCharactersMax = 20_000;

export function JobDialog({ queue, id, canWrite, onDone, onClose }: JobDialogProps) {
  const readJob = async (signal: AbortSignal) => ({ job: await adminOf(queue, signal).get(id) });
  const { data, error } = useRepeated(id, readJob, { isCostly: true });
  // The deletion that awaits confirmation. `discard` spares a dead letter that has been retried meanwhile.
  const [deletion, setDeletion] = useState<'cancel' | 'discard'>();
  const action = useDialogAction(`Job ${keyLabel(keyFromText(id))}`, onClose);
  const job = data?.job;
  const canCancel = canWrite && job !== undefined && job.state !== 'completed';

  const change = (transition: 'retry' | 'cancel' | 'discard'): void =>
    action.submit(async () => {
      const hasChanged = await adminOf(queue)[transition](id);
      if (!hasChanged) throw new Error('The job has ended or moved on meanwhile, so nothing was changed.');
      onDone(transition === 'retry' ? 'Retried 1 job' : 'Cancelled 1 job');
    });

  return (
    <Dialog title="Job" onClose={action.close}>
      <p>
        <KeyName name={keyFromText(id)} />
      </p>
      <ErrorNote error={error} />
      {data === undefined && error === undefined && <Loading />}
      {data !== undefined && job === undefined && <p class="muted">There is no such job. It may have completed.</p>}
      {job && <JobDetail job={job} />}
      <ErrorNote error={action.error} isWrite />
      {deletion !== undefined && canCancel && (
        <Note tone="warn">
          <div class="row">
            <span class="grow">
              The job is deleted with its data. If it is running, it is aborted and cannot commit.
            </span>
            <Button kind="danger" busy={action.busy} onClick={() => change(deletion)}>
              Delete the job
            </Button>
          </div>
        </Note>
      )}
      <div class="row end">
        <Button onClick={action.close}>Close</Button>
        {canCancel && (
          <Button onClick={() => setDeletion(job.state === 'dead' ? 'discard' : 'cancel')}>Cancel job…</Button>
        )}
        {canWrite && job?.state === 'dead' && (
          <Button kind="primary" busy={action.busy} onClick={() => change('retry')}>
            Retry
          </Button>
        )}
      </div>
    </Dialog>
  );
}

function JobDetail({ job }: { readonly job: JobInfo<string> }) {
  const name = (value: unknown) => (value === undefined ? undefined : <KeyName name={keyFromText(asText(value))} />);
  const time = (at: Date | undefined) => at && <JobTime at={at} />;
  return (
    <>
      <Facts
        rows={{
          State: job.blocked ? 'waiting for an earlier job of its key' : job.state,
          Attempts: asText(job.attempts),
          Due: time(job.dueAt),
          Failed: time(job.failedAt),
          Completed: time(job.completedAt),
          Key: name(job.key),
          Schedule: name(job.schedule),
        }}
      />
      <Text label="Data" text={indented(job.data)} />
      <Text label="Result" text={JSON.stringify(job.result, undefined, 2)} />
      <Text label="Last error" text={errorTextOf(job)} />
    </>
  );
}

function Text({ label, text }: { readonly label: string; readonly text: string | undefined }) {
  if (text === undefined) return null;
  return (
    <div class="field">
      <span class="label">{label}</span>
      <Scroll label={label} class="code">
        <pre>{text.length > shownCharactersMax ? `${text.slice(0, shownCharactersMax)}…` : text}</pre>
      </Scroll>
    </div>
  );
}

/** Data that is not JSON is shown as it is. */
function indented(json: string | undefined): string | undefined {
  try {
    return json === undefined ? undefined : formatJson(json);
  } catch {
    return json;
  }
}
