/**
 * Finds the place of a time in a chain. The order of the points is certain, but each is dated by the clock of a node.
 *
 * Safety: an undo must not restore a write that followed its time. So the search ends where the chain first passes that
 * time, and never ends on a point that is dated before an earlier one, whose true time is unknown. Where the dates
 * contradict the order, a second clock may settle it: the store's, or the reader's for a date in the future.
 */
import { clockErrorMsMax } from '../limits.ts';
import { isoTime, type ArchiveFile } from '../names.ts';

export interface TimeQuery {
  readonly atMs: number;
  readonly nowMs: number;
  /** By name. A copy of an archive has later times, so they count only beside a point that they confirm. */
  readonly storedAtMs: ReadonlyMap<string, number>;
}

export interface EarlierPoints {
  /** Newest first. */
  readonly points: readonly ArchiveFile[];
  readonly warnings: readonly string[];
}

interface DatedPoint {
  readonly file: ArchiveFile;
  /** How much later the store dates it. NaN if the file has gone. */
  readonly lagMs: number;
  /** The date of the point before it, which may have been a marker. */
  readonly previousMs: number;
  timeMs: number;
}

/** The points of two processes, or of two nodes, may be out of order by this much. */
const stepMsMin = 1000;
const futureMsMin = 60_000;

/** `files` are oldest first. The exact time of a point always selects it. */
export function pointsUpTo(files: readonly ArchiveFile[], query: TimeQuery): EarlierPoints {
  const exact = files.findLastIndex(({ timeMs }) => timeMs === query.atMs);
  if (exact !== -1) return { points: files.slice(0, exact + 1).reverse(), warnings: [] };
  const dated = files.map((file, at): DatedPoint => {
    const lagMs = (query.storedAtMs.get(file.name) ?? NaN) - file.timeMs;
    return { file, lagMs, previousMs: dateBefore(file, files[at - 1]), timeMs: file.timeMs };
  });
  correctFastClocks(dated);
  correctSlowClocks(dated);
  const count = countUpTo(dated, query);
  return { points: files.slice(0, count).reverse(), warnings: warningsOf(dated, count, query.atMs) };
}

/** An idle store adds no files, but the order of its next file is above the date of its last marker. */
function dateBefore(file: ArchiveFile, previous: ArchiveFile | undefined): number {
  if (previous === undefined) return file.timeMs;
  return previous.order - previous.timeMs <= stepMsMin ? file.order : previous.timeMs;
}

/** Corrects each run of points that is dated after its own storing, and after the confirmed point that follows it. */
function correctFastClocks(dated: readonly DatedPoint[]): void {
  let confirmedMs = Infinity;
  let isFast = false;
  for (const point of dated.toReversed()) {
    isFast = point.lagMs < -clockErrorMsMax && (isFast || point.timeMs > confirmedMs);
    if (isFast) point.timeMs += point.lagMs;
    if (isConfirmed(point)) confirmedMs = point.timeMs;
  }
}

/** Corrects each run of points that begins with a step back, and that the store dates later. */
function correctSlowClocks(dated: readonly DatedPoint[]): void {
  let wasConfirmed = false;
  let isSlow = false;
  for (const point of dated) {
    isSlow = point.lagMs > clockErrorMsMax && (isSlow || (wasConfirmed && isSetBack(point)));
    if (isSlow) point.timeMs += point.lagMs;
    wasConfirmed ||= isConfirmed(point);
  }
}

function countUpTo(dated: readonly DatedPoint[], { atMs, nowMs }: TimeQuery): number {
  // If the time to restore is in the reader's future, the reader's own clock may be slow.
  const futureMs = atMs > nowMs ? Infinity : Math.max(nowMs, dated.at(-1)?.timeMs ?? 0) + futureMsMin;
  let reachedMs = -Infinity;
  let count = 0;
  for (const [at, point] of dated.entries()) {
    if (point.timeMs > futureMs) continue;
    const previous = dated[at - 1];
    const isStepOpen = isSetBack(point) && previous?.timeMs === previous?.file.timeMs && point.previousMs <= futureMs;
    reachedMs = Math.max(reachedMs, point.timeMs, isStepOpen ? point.previousMs : 0);
    if (reachedMs > atMs) break;
    if (point.timeMs >= reachedMs - stepMsMin) count = at + 1;
  }
  return count;
}

function warningsOf(dated: readonly DatedPoint[], count: number, atMs: number): readonly string[] {
  const nextMs = Math.max(atMs, dated[count]?.file.timeMs ?? 0);
  const step = dated.findLast((point) => isSetBack(point) && point.file.timeMs <= nextMs);
  if (step !== undefined) {
    const times = `from ${isoTime(step.previousMs)} to ${isoTime(step.file.timeMs)}`;
    const later = dated.slice(count).findLast(({ file }) => file.timeMs <= atMs)?.file;
    const other = later ? ` The later point ${isoTime(later.timeMs)} is dated before your time too.` : '';
    return [`A clock was wrong: the times of the points go back ${times}.${other}`];
  }
  // The store alone cannot tell a slow clock from a slow upload, which is usual for a base.
  const chosen = dated[count - 1];
  if (chosen?.file.kind !== 'increment' || !dated.slice(0, count).some(isConfirmed)) return [];
  const storedAtMs = chosen.timeMs + chosen.lagMs;
  if (!(chosen.lagMs > clockErrorMsMax && storedAtMs > atMs)) return [];
  const finding = `The point was stored only at ${isoTime(storedAtMs)}.`;
  return [`${finding} If its node's clock was slow, it may have later writes.`];
}

function isSetBack({ file, previousMs }: DatedPoint): boolean {
  return file.timeMs < previousMs - stepMsMin;
}

function isConfirmed({ lagMs }: DatedPoint): boolean {
  return Math.abs(lagMs) <= clockErrorMsMax;
}
