/**
 * Bounds the Raft log that a node retains over all of its replicas. With limits per partition alone, disk use and
 * restart time would grow with the number of partitions.
 *
 * The largest logs are cut first (max-min fairness), so a busy partition keeps its history while the others are small.
 * Safety is not at stake: a replica never drops an entry that is missing from its durable state.
 */
import type { LogSpace } from '../replica/catch-up/lagging-follower.ts';
import type { LogByteLimits } from '../replica/log-compactor.ts';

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
  /** The free disk space that logs may take. Negative if they should return some. */
  readonly spareBytes: () => number;
}

/** A node retains as much as this many partitions may: 1 GiB by default, and 4 GiB for lagging followers. */
const fullLogsMax = 64;
/** With tiny limits, a burst of writes would otherwise outrun a follower between two ticks. */
const lagBytesMin = 64 * 1024 * 1024;
const ticksPerRound = 20;
/** Gives a peer that has just reconnected time to tell its leaders which entries it needs. */
const roundsBeforeFreeing = 5;

export class LogBudget {
  readonly #options: LogBudgetOptions;
  #ticks = 0;
  #lowRounds = 0;
  /** The sizes of all logs at the last round, ascending. */
  #sizes = new Float64Array(1);
  #space: LogSpace | undefined;

  constructor(options: LogBudgetOptions) {
    this.#options = options;
  }

  /** How far a log may grow for its followers: into all that the other logs leave, or to a fair share of the total. */
  space(): LogSpace {
    if (this.#space !== undefined) return this.#space;
    const { limits, spareBytes } = this.#options;
    const usedBytes = this.#sizes.reduce((sum, size) => sum + size, 0);
    const growing = Float64Array.of(...this.#sizes.subarray(0, -1), Infinity);
    const shareOf = (totalBytes: number): number => fairShare(growing, totalBytes);
    const nodeBytes = fullLogsMax * limits.logBytesMax;
    const budgetBytes = shareOf(nodeBytes);
    // A log retains `logBytesMax` for its followers on any disk.
    const diskBytesMax = Math.max(Math.min(limits.logBytesMax, budgetBytes), shareOf(usedBytes + spareBytes()));
    this.#space = { budgetBytes, lagBytesMax: shareOf(Math.max(nodeBytes, lagBytesMin)), diskBytesMax };
    return this.#space;
  }

  tick(): void {
    this.#ticks += 1;
    if (this.#ticks % ticksPerRound !== 0) return;
    const { limits, shouldFreeSpace } = this.#options;
    this.#lowRounds = shouldFreeSpace() ? this.#lowRounds + 1 : 0;
    const fullLogs = this.#lowRounds > roundsBeforeFreeing ? 1 : fullLogsMax;
    const logs = [...this.#options.logs()];
    const sizes = Float64Array.from(logs, ({ logBytes }) => logBytes).sort();
    this.#sizes = sizes;
    this.#space = undefined;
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
