/**
 * Decides when to compact a log, and how far. The retained entries serve followers that were briefly away. A follower
 * that needs a compacted entry gets a snapshot, which costs far more.
 */
import type { RaftConfig } from '../../config/config.ts';
import type { LogIndex, ProgressStatus } from '../../core/raft/types.ts';
import type { LogSizes } from './log-sizes.ts';

export type CompactionLimits = Pick<
  RaftConfig,
  'logKeepEntries' | 'logKeepBytes' | 'logBytesMax' | 'compactEntriesMin'
>;

export interface CompactionView {
  readonly log: LogSizes;
  /** Safety: later entries must stay, because they are reapplied from the log after a crash. */
  readonly durableAppliedIndex: LogIndex;
  /** The other members. Empty on a follower. */
  readonly followers: readonly Pick<ProgressStatus, 'matchIndex' | 'recentlyActive' | 'state'>[];
  /** The oldest position of a snapshot in flight or a watch. The entries after it stay, up to `logBytesMax`. */
  readonly pinnedIndex: LogIndex | undefined;
  /** The entries after it stay at any size, for a follower that is catching up. `CatchUp` bounds them. */
  readonly heldIndex?: LogIndex | undefined;
}

/** The size of a compaction step, as a fraction of the byte limit. */
const stepFraction = 1 / 8;

/** Whether the log exceeds its retention by a step or more. Runs at every tick, so it ignores the followers. */
export function isCompactionDue(log: LogSizes, limits: CompactionLimits): boolean {
  if (log.entries() <= limits.logKeepEntries && log.bytes() <= limits.logKeepBytes) return false;
  const lastDroppable = firstKept(log, limits) - 1;
  const bytesMax = Math.min(limits.logKeepBytes, limits.logBytesMax);
  return lastDroppable >= log.firstIndex() && isFullStep(log, lastDroppable as LogIndex, { limits, bytesMax });
}

/** The last entry to compact now, or undefined if the log should be left alone. */
export function compactionPoint(view: CompactionView, limits: CompactionLimits): LogIndex | undefined {
  const { log } = view;
  const needed = firstNeeded(view);
  const regular = firstKept(log, limits);
  const held = (view.heldIndex ?? Infinity) + 1;
  const keptFrom = Math.min(regular, held, Math.max(needed, log.firstOfNewest(limits.logBytesMax)));
  // The last entry stays, so that the log itself shows where it ends.
  const through = Math.min(keptFrom - 1, view.durableAppliedIndex, log.lastIndex() - 1) as LogIndex;
  if (through < log.firstIndex()) return undefined;
  const bytesMax = needed < regular ? limits.logBytesMax : limits.logKeepBytes;
  return isFullStep(log, through, { limits, bytesMax }) ? through : undefined;
}

/**
 * Like `compactionPoint`, for a log whose entries up to `last` are of use only to followers. They stay for a follower
 * that is away too, if it could continue from this log.
 */
export function discardPoint(view: CompactionView, last: number): LogIndex | undefined {
  const { log, followers, durableAppliedIndex } = view;
  const resumable = followers.map(({ matchIndex }) => matchIndex).filter((index) => index >= log.firstIndex() - 1);
  const through = Math.min(last, firstNeeded(view) - 1, ...resumable, durableAppliedIndex, log.lastIndex() - 1);
  return through < log.firstIndex() ? undefined : (through as LogIndex);
}

/** The first entry that is retained for followers that may return. */
function firstKept(log: LogSizes, { logKeepEntries, logKeepBytes }: CompactionLimits): number {
  return Math.max(log.lastIndex() - logKeepEntries + 1, log.firstOfNewest(logKeepBytes));
}

function isFullStep(
  log: LogSizes,
  through: LogIndex,
  { limits, bytesMax }: { readonly limits: CompactionLimits; readonly bytesMax: number },
): boolean {
  const entries = through - log.firstIndex() + 1;
  return entries >= limits.compactEntriesMin || log.hasBytesThrough(through, bytesMax * stepFraction);
}

/** The first entry that a responsive follower still needs. Infinity if there is none. */
function firstNeeded({ followers, pinnedIndex, heldIndex }: CompactionView): number {
  // A follower that is receiving a snapshot continues from its index, wherever its own log ends.
  const lagging = followers.filter(({ recentlyActive, state }) => recentlyActive && state !== 'snapshot');
  return 1 + Math.min(pinnedIndex ?? Infinity, heldIndex ?? Infinity, ...lagging.map(({ matchIndex }) => matchIndex));
}
