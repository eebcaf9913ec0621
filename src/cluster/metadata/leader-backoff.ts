/** Delays the return of a leadership to a node that failed to take it, or lost it again soon. */
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';

const delayMsMin = 2000;
const delayMsMax = 32_000;
/** A transfer that needs no repetition for this long has succeeded. */
const probationMs = 60_000;

interface ReturnAttempt {
  /** Times are on the monotonic clock. */
  readonly startedAt: number;
  readonly delayMs: number;
  /** Set once the transfer has to be repeated. */
  retryAt?: number;
}

export class LeaderBackoff {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #attempts = new Map<NodeId, Map<PartitionId, ReturnAttempt>>();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Call when the node should take over the partition. The first call after an attempt starts the delay. */
  mayAttempt(nodeId: NodeId, partition: PartitionId): boolean {
    const last = this.#recent(nodeId, partition);
    if (last === undefined) return true;
    const now = this.#clock.monotonicMs();
    last.retryAt ??= now + last.delayMs;
    return now >= last.retryAt;
  }

  attempted(nodeId: NodeId, partition: PartitionId): void {
    const last = this.#recent(nodeId, partition);
    const delayMs = last === undefined ? delayMsMin : Math.min(delayMsMax, 2 * last.delayMs);
    const attempts = this.#attempts.get(nodeId) ?? new Map<PartitionId, ReturnAttempt>();
    attempts.set(partition, { startedAt: this.#clock.monotonicMs(), delayMs });
    this.#attempts.set(nodeId, attempts);
  }

  /** Restarts the node's running delays, so that it must stay connected for a whole one. */
  disconnected(nodeId: NodeId): void {
    const now = this.#clock.monotonicMs();
    for (const attempt of this.#attempts.get(nodeId)?.values() ?? []) {
      if (attempt.retryAt !== undefined && now < attempt.retryAt) attempt.retryAt = now + attempt.delayMs;
    }
  }

  #recent(nodeId: NodeId, partition: PartitionId): ReturnAttempt | undefined {
    const last = this.#attempts.get(nodeId)?.get(partition);
    if (last === undefined) return undefined;
    return this.#clock.monotonicMs() < (last.retryAt ?? last.startedAt) + probationMs ? last : undefined;
  }
}
