/** The parts that the list of queues and the view of one queue share. */
import { formatDuration, plural } from '../format.ts';
import { Status } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import type { QueueSummary } from './queues.ts';

/** Names everything that needs attention, the worst first. */
export function QueueState({ summary }: { readonly summary: QueueSummary }) {
  const { counts, paused, workers, oldestWaitMs } = summary;
  const isStuck = workers.length === 0 && oldestWaitMs !== undefined && !paused;
  const isCalm = counts.dead === 0 && !isStuck && !paused;
  const isBusy = counts.active > 0 || counts.waiting > 0;
  return (
    <span class="queue-state">
      {counts.dead > 0 && <Status tone="bad">{plural(counts.dead, 'dead letter')}</Status>}
      {isStuck && <Status tone="warn">No worker</Status>}
      {paused && <Status tone="warn">Paused</Status>}
      {isCalm && <Status tone={workers.length > 0 ? 'good' : 'neutral'}>{isBusy ? 'Working' : 'Idle'}</Status>}
    </span>
  );
}

export function formatWait({ oldestWaitMs }: QueueSummary): string {
  return oldestWaitMs === undefined ? '–' : formatDuration(oldestWaitMs);
}

/** A program in another language may have stored a time that is not one. */
export function JobTime({ at }: { readonly at: Date | undefined }) {
  return at === undefined || Number.isNaN(at.getTime()) ? null : <RelativeTime at={at.toISOString()} />;
}
