/** Retries or cancels the jobs that are in a state when the dialog opens, and none that arrives later. */
import { useEffect, useState } from 'preact/hooks';
import type { ClearedState } from '../../client/queue/jobs/bulk.ts';
import { clockLagMs } from '../api/http.ts';
import { plural } from '../format.ts';
import type { QueueName } from '../route.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { ErrorNote } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { adminOf } from './queues.ts';

interface BulkDialogProps {
  readonly queue: QueueName;
  readonly state: ClearedState;
  readonly change: 'retry' | 'cancel';
  /** Receives a message that says what was done. */
  readonly onDone: (message: string) => void;
  readonly onClose: () => void;
}

export function BulkDialog({ queue, state, change, onDone, onClose }: BulkDialogProps) {
  const [shown, setShown] = useState<ReadonlySet<string>>();
  const listing = useAction();
  useEffect(() => {
    const lifetime = new AbortController();
    listing.run(async () => setShown(await adminOf(queue, lifetime.signal).versions(state)));
    return () => lifetime.abort();
  }, []);

  async function retry(): Promise<void> {
    const retried = await adminOf(queue).retryAll({ only: shown });
    onDone(`Retried ${plural(retried, 'job')}`);
  }

  async function cancel(): Promise<void> {
    const cancelled = await adminOf(queue).clear(state, { only: shown, clockLagMs: clockLagMs() });
    onDone(`Cancelled ${plural(cancelled, 'job')}`);
  }

  const isRetry = change === 'retry';
  const status = shown ? `The queue has ${plural(shown.size, isRetry ? 'dead letter' : `${state} job`)}.` : 'Counting…';
  return (
    <FormDialog
      title={isRetry ? 'Retry all dead letters?' : `Cancel all ${state} jobs?`}
      submit={shown && (isRetry ? 'Retry all' : 'Delete the jobs')}
      isDestructive={!isRetry}
      onSubmit={isRetry ? retry : cancel}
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
