/**
 * Bounds the Raft log that a node retains over all of its replicas. With limits per partition alone, disk use and
 * restart time would grow with the number of partitions.
 *
 * The largest logs are cut first (max-min fairness), so a busy partition keeps its history while the others are small.
 * Safety is not at stake: a replica never drops an entry that is missing from its durable state.
 */
import type { LogByteLimits } from '../../../cluster/replica/log-compactor.ts';

export interface RetainedLog {
  readonly logBytes: number;
  /** Compacts the log as if these were its limits. */
  trimLog(limits: LogByteLimits): void;
}

export interface LogBudgetOptions {
  /** Per partition. */
  readonly limits: LogByteLimits;
  readonly logs: () => Iterable<RetainedLog>;
  /** Whether the disk is low and no peer is away. A peer that returns needs the log: a low disk takes no snapshot. */
  readonly shouldFreeSpace: () => boolean;
}

/** A node retains as much as this many partitions may: 1 GiB by default, and 4 GiB for lagging followers. */
const fullLogsMax = 64;
const ticksPerRound = 20;
/** Gives a peer that has just reconnected time to tell its leaders which entries it needs. */
const roundsBeforeFreeing = 5;

export class LogBudget {
  readonly #options: LogBudgetOptions;
  #ticks = 0;
  #lowRounds = 0;

  constructor(options: LogBudgetOptions) {
    this.#options = options;
  }

  tick(): void {
    this.#ticks += 1;
    if (this.#ticks % ticksPerRound !== 0) return;
    const { limits, shouldFreeSpace } = this.#options;
    this.#lowRounds = shouldFreeSpace() ? this.#lowRounds + 1 : 0;
    const fullLogs = this.#lowRounds > roundsBeforeFreeing ? 1 : fullLogsMax;
    const logs = [...this.#options.logs()];
    const sizes = Float64Array.from(logs, ({ logBytes }) => logBytes).sort();
    const logKeepBytes = fairShare(sizes, fullLogs * limits.logKeepBytes);
    const logBytesMax = Math.min(limits.logBytesMax, fairShare(sizes, fullLogsMax * limits.logBytesMax));
    for (const log of logs) if (log.logBytes > logKeepBytes) log.trimLog({ logKeepBytes, logBytesMax });
  }
}

/** The highest cap under which the ascending `sizes` fit into `budget`; Infinity if they fit already. */
function fairShare(sizes: Float64Array, budget: number): number {
  let left = budget;
  for (const [position, size] of sizes.entries()) {
    const share = left / (sizes.length - position);
    if (size > share) return share;
    left -= size;
  }
  return Infinity;
}
