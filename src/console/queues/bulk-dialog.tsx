/** Retries or cancels the jobs that are in a state when the dialog opens, and none that arrives later. */
import type { ClearedState } from '../../libraries/queue/jobs/bulk.ts';
import { clockLagMsMax } from '../api/http.ts';
import { formatCount, plural } from '../format.ts';
import type { QueueName } from '../route.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { ErrorNote } from '../ui/parts.tsx';
import { useStartTask, type Progress } from '../ui/task.ts';
import { useRead } from '../ui/use-read.ts';
import { adminOf } from './queues.ts';

interface BulkDialogProps {
  readonly queue: QueueName;
  readonly state: ClearedState;
  readonly change: 'retry' | 'cancel';
  /** Called when the change has ended, in whatever way. */
  readonly onEnded: () => void;
  readonly onClose: () => void;
}

export function BulkDialog({ queue, state, change, onEnded, onClose }: BulkDialogProps) {
  const startTask = useStartTask();
  const listing = useRead<ReadonlySet<string>>(async (signal, show) =>
    show(await adminOf(queue, signal).versions(state)),
  );
  const shown = listing.data;
  const isRetry = change === 'retry';

  async function run({ signal, report }: Progress): Promise<void> {
    const only = shown ?? new Set<string>();
    const onProgress = (changed: number): void => {
      const part = changed < only.size ? `${formatCount(changed)} of ` : '';
      report(`${isRetry ? 'Retried' : 'Cancelled'} ${part}${plural(only.size, 'job')}.`);
    };
    onProgress(0);
    const admin = adminOf(queue);
    const scope = { only, signal, onProgress };
    await (isRetry ? admin.retryAll(scope) : admin.clear(state, { ...scope, clockLagMs: clockLagMsMax })).finally(
      onEnded,
    );
  }

  const title = isRetry ? 'Retry all dead letters' : `Cancel all ${state} jobs`;
  const status = shown ? `The queue has ${plural(shown.size, isRetry ? 'dead letter' : `${state} job`)}.` : 'Counting…';
  return (
    <FormDialog
      title={`${title}?`}
      submit={shown && (isRetry ? 'Retry all' : 'Delete the jobs')}
      isDestructive={!isRetry}
      onSubmit={async () => startTask({ title, run })}
      onClose={onClose}
    >
      <ErrorNote error={listing.error} />
      <p role="status">{listing.error === undefined && status}</p>
      {state === 'delayed' && <p>This includes the failed jobs that wait for a retry.</p>}
      <p>
        {isRetry
          ? 'Each gets all its attempts again.'
          : 'They are deleted with their data, except those of schedules. This cannot be undone.'}
      </p>
    </FormDialog>
  );
}
