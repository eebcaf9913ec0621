/** Tracks the outgoing snapshot transfers that keep failing, for the log, the metrics and the cluster's operations. */
import type { Logger } from '../../base/logger.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { SnapshotOutcome } from './transfer-link.ts';

interface Failures {
  readonly partition: PartitionId;
  /** Since the last success. */
  count: number;
  reason: string;
  failedAt: number;
  warnedAt: number;
}

/** A receiver that merely restarts causes fewer failures than this. */
const failuresMin = 3;
/** A transfer that has not failed for this long is making progress, or is no longer needed. */
const recentMs = 120_000;
const warningIntervalMs = 60_000;

export class TransferFailures {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #logger: Logger;
  readonly #byTarget = new Map<string, Failures>();

  constructor(clock: Pick<Clock, 'monotonicMs'>, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  get count(): number {
    return [...this.#byTarget.values()].filter((failures) => this.#isFailing(failures)).length;
  }

  /** Describes the transfer if it keeps failing. */
  describe(partition: PartitionId, to: NodeId): string | undefined {
    const failures = this.#byTarget.get(keyOf(partition, to));
    if (failures === undefined || !this.#isFailing(failures)) return undefined;
    return `the snapshot transfer has failed ${failures.count} times: ${failures.reason}`;
  }

  started(partition: PartitionId, to: NodeId): void {
    if (!this.#byTarget.has(keyOf(partition, to))) this.#logger.info({ partition, to }, 'a follower needs a snapshot');
  }

  /** A failed transfer is retried twice a second, so repeated failures are logged only once a minute. */
  ended(partition: PartitionId, to: NodeId, outcome: SnapshotOutcome): void {
    const key = keyOf(partition, to);
    const fields = { partition, to, outcome: outcome.type };
    if (!('reason' in outcome)) {
      if (outcome.type !== 'busy') this.#byTarget.delete(key);
      return this.#logger.info(fields, 'snapshot transfer ended');
    }
    const { reason } = outcome;
    const now = this.#clock.monotonicMs();
    const failures = this.#byTarget.get(key) ?? { partition, count: 0, reason: '', failedAt: now, warnedAt: -Infinity };
    const isNewReason = reason !== failures.reason;
    this.#byTarget.set(key, Object.assign(failures, { count: failures.count + 1, reason, failedAt: now }));
    if (failures.count >= failuresMin && now - failures.warnedAt >= warningIntervalMs) {
      failures.warnedAt = now;
      this.#logger.warn({ ...fields, reason, failures: failures.count }, 'snapshot transfer keeps failing');
    } else if (isNewReason) this.#logger.info({ ...fields, reason }, 'snapshot transfer ended');
  }

  /** This node no longer leads the partition. */
  forget(partition: PartitionId): void {
    for (const [key, failures] of this.#byTarget) if (failures.partition === partition) this.#byTarget.delete(key);
  }

  #isFailing({ count, failedAt }: Failures): boolean {
    return count >= failuresMin && this.#clock.monotonicMs() - failedAt < recentMs;
  }
}

function keyOf(partition: PartitionId, to: NodeId): string {
  return `${partition} ${to}`;
}
