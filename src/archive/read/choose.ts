/** Chooses the point for a time. Safety: an older point is never chosen silently in the place of one that is lost. */
import type { Clock } from '../../base/clock.ts';
import { ArchiveError, ifArchiveError } from '../archive-error.ts';
import { isGap } from '../chain-info.ts';
import { isoTime, markerName, parseName, type ArchiveFile } from '../names.ts';
import type { ArchiveContents } from './contents.ts';
import type { IdleTime } from './fold.ts';
import { pointsUpTo, type EarlierPoints } from './timeline.ts';

export interface Choice {
  readonly point: ArchiveFile;
  readonly warnings: readonly string[];
  readonly idle?: IdleTime;
}

/**
 * The newest point at or before `atMs`. Rejects with `corrupt` if that point is lost, and with `no_point` if there is
 * none, or if it may differ from the state at that time. The exact time of a point always selects it.
 */
export async function choosePoint(
  contents: ArchiveContents,
  atMs: number | undefined,
  earlier: EarlierPoints,
): Promise<Choice> {
  const { catalog, names, markerError } = contents;
  // A corrupt marker may have been the newest point. An absent one may never have been written.
  if (atMs === undefined && markerError !== undefined && names.includes(markerName)) throw markerError;
  const candidates = earlier.points;
  const warnings = [...earlier.warnings];
  for (const point of candidates) {
    if (catalog.rootOf(point) === undefined) {
      await checkAwaitsBase(contents, point);
      continue;
    }
    if (point !== candidates[0]) warnings.push('Newer changes cannot be restored, because their base is not complete.');
    const isNewest = atMs === undefined || point === catalog.files.at(-1);
    if (markerError !== undefined && isNewest) warnings.push(`${markerError.message} Newer points may be lost too.`);
    if (atMs === undefined || atMs === point.timeMs) return { point, warnings };
    const since = await checkUntil(contents, point, atMs);
    const doubts = [...warnings, ...since.warnings];
    if (doubts.length > 0) throw uncertain(point, atMs, doubts);
    return { ...since, point };
  }
  const [first] = catalog.files;
  // The time may precede the remaining files only because their base is lost.
  if (first !== undefined && catalog.rootOf(first) === undefined) await checkAwaitsBase(contents, first);
  const oldest = catalog.files.find((file) => catalog.rootOf(file) !== undefined);
  const finding =
    oldest === undefined
      ? 'has no complete base yet'
      : `has no point that early. It begins at ${isoTime(oldest.timeMs)}`;
  throw new ArchiveError('no_point', [`${contents.folder.describe()} ${finding}.`, ...warnings].join(' '));
}

/** Safety: an undo from such a point could discard far more writes than its user expects, or keep the mistake. */
function uncertain(point: ArchiveFile, atMs: number, doubts: readonly string[]): ArchiveError {
  const finding = `The archive cannot tell the state at ${isoTime(atMs)}.`;
  const advice = `To take the nearest earlier point, pass --at ${isoTime(point.timeMs)}, or that time as at in a program.`;
  return new ArchiveError('no_point', [finding, ...doubts, advice].join(' '));
}

/** The points that `choosePoint` may take. */
export async function candidatesFor(
  { catalog, folder, marker }: ArchiveContents,
  atMs: number | undefined,
  clock: Clock,
): Promise<EarlierPoints> {
  if (atMs === undefined) return { points: catalog.files.toReversed(), warnings: [] };
  const listed = await folder.store.listFrom(folder.clusterId, '');
  const storedAtMs = new Map(listed.map((file) => [file.name, file.storedAtMs]));
  const current = await folder.readMarker().catch(() => undefined);
  if (current?.header.id !== marker?.header.id) storedAtMs.delete(markerName);
  return pointsUpTo(catalog.files, { atMs, nowMs: clock.wallMs(), storedAtMs });
}

/** For a point without a route. Unless it was stored before its base was complete, this names the missing file. */
async function checkAwaitsBase(contents: ArchiveContents, point: ArchiveFile): Promise<void> {
  const { catalog, folder } = contents;
  const { root } = (await contents.headOf(point)).chain;
  if (root === undefined) return;
  if (!catalog.has(root)) throw folder.missing(root);
  let first = point;
  for (let earlier = catalog.byId(first.previous); earlier !== undefined && earlier.order < first.order;) {
    first = earlier;
    earlier = catalog.byId(first.previous);
  }
  throw folder.missing((await contents.headOf(first)).chain.previous ?? root);
}

/** Only the file after the point knows whether a point between them is missing, or the backup was not running. */
async function checkUntil(contents: ArchiveContents, point: ArchiveFile, atMs: number): Promise<Omit<Choice, 'point'>> {
  const { catalog, folder, marker } = contents;
  const next = catalog.files.find(({ order, timeMs }) => order > point.order && timeMs > atMs);
  const head = await contents.headOf(next ?? point).catch(ifArchiveError);
  if (head instanceof ArchiveError) return { warnings: [`${head.message} It follows the point that was chosen.`] };
  const { chain } = head;
  const lost = next && !catalog.has(chain.previous ?? '') ? parseName(chain.previous ?? '') : undefined;
  // A base that failed was never stored.
  if (lost !== undefined && (lost.kind === 'increment' || lost.name === chain.root)) {
    if (lost.timeMs <= atMs) throw folder.missing(lost.name);
    return { warnings: [`${folder.missing(lost.name).message} Other points before it may be lost too.`] };
  }
  const unchangedUntil = next === marker?.file ? atMs : chain.unchangedUntil;
  const knownUntil = Math.max(point.timeMs, next?.previous === point.id ? unchangedUntil : 0);
  const idle = { untilMs: Math.min(atMs, knownUntil), next: head.position };
  // A gap that a wrong clock has made has a warning of its own.
  const isSetBack = catalog.files.some(({ order, timeMs }) => order > (next?.order ?? Infinity) && timeMs <= atMs);
  if (isSetBack || !isGap(atMs - knownUntil, chain)) return { warnings: [], idle };
  const gap = next === undefined ? 'ends at' : `has a gap until ${isoTime(next.timeMs)} that begins at`;
  const warning = `The archive ${gap} ${isoTime(knownUntil)}. Keys may have been written after that.`;
  return { warnings: [warning], idle };
}
