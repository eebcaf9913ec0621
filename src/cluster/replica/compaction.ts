/**
 * When the front of a log goes, and how much of it. What is kept serves followers that were away for a moment: whoever
 * needs what has gone is sent a snapshot, which costs far more.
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
  /** Safety: what is above it would be lost by a crash if the log did not have it. */
  readonly durableAppliedIndex: LogIndex;
  /** All members but this one; none unless this one leads. */
  readonly followers: readonly Pick<ProgressStatus, 'matchIndex' | 'recentlyActive' | 'state'>[];
  /** Where the oldest snapshot that is under way ends: its receiver goes on from there. */
  readonly pinnedIndex: LogIndex | undefined;
}

/** Bytes go in steps of this part of what may be kept. */
const stepPart = 1 / 8;

/** Whether the log has grown beyond what is kept of it, by a step at least. Asked at every tick, before anybody looks at what followers need. */
export function isCompactionDue(log: LogSizes, limits: CompactionLimits): boolean {
  if (log.entries() <= limits.logKeepEntries && log.bytes() <= limits.logKeepBytes) return false;
  const spare = firstKept(log, limits) - 1;
  const bytesMax = Math.min(limits.logKeepBytes, limits.logBytesMax);
  return spare >= log.firstIndex() && isWorthIt(log, spare as LogIndex, { limits, bytesMax });
}

/** Up to and with which entry the log is to be compacted now; undefined: leave it. */
export function compactionPoint(view: CompactionView, limits: CompactionLimits): LogIndex | undefined {
  const { log } = view;
  const needed = firstNeeded(view);
  const regular = firstKept(log, limits);
  const keptFrom = Math.min(regular, Math.max(needed, log.firstOfNewest(limits.logBytesMax)));
  // The last entry stays, as a log that is not empty says by itself where it ends.
  const through = Math.min(keptFrom - 1, view.durableAppliedIndex, log.lastIndex() - 1) as LogIndex;
  if (through < log.firstIndex()) return undefined;
  const bytesMax = needed < regular ? limits.logBytesMax : limits.logKeepBytes;
  return isWorthIt(log, through, { limits, bytesMax }) ? through : undefined;
}

/** The first entry that is kept for followers who may come back. */
function firstKept(log: LogSizes, { logKeepEntries, logKeepBytes }: CompactionLimits): number {
  return Math.max(log.lastIndex() - logKeepEntries + 1, log.firstOfNewest(logKeepBytes));
}

function isWorthIt(
  log: LogSizes,
  through: LogIndex,
  { limits, bytesMax }: { readonly limits: CompactionLimits; readonly bytesMax: number },
): boolean {
  const entries = through - log.firstIndex() + 1;
  return entries >= limits.compactEntriesMin || log.hasBytesThrough(through, bytesMax * stepPart);
}

/** The first entry that a follower who is there still needs from the log; infinite when none does. */
function firstNeeded({ followers, pinnedIndex }: CompactionView): number {
  // One that is being sent a snapshot goes on from there, wherever its log ends.
  const lagging = followers.filter(({ recentlyActive, state }) => recentlyActive && state !== 'snapshot');
  return 1 + Math.min(pinnedIndex ?? Infinity, ...lagging.map(({ matchIndex }) => matchIndex));
}
