/**
 * Quarantines a data directory: moves its content out of use, deleting nothing and staying on the same disk.
 *
 * A plain directory that holds only the node's files is renamed to `<directory>.<kind>-<time>`. In every other case
 * (a mount point, a symbolic link, foreign files, a read-only parent) the node's files move into
 * `<directory>/set-aside.<kind>-<time>`.
 *
 * Safety: the move is durable before the node contacts a peer. Moving into a subdirectory takes several renames, so
 * the marker is written first and moved last. The next start finds it and resumes the same move.
 */
import fs from 'node:fs';
import path from 'node:path';
import { errorMessage } from '../../base/errors.ts';
import { readChecked, writeChecked } from './checked-file.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { exists, prepareDirectory } from './data-directory.ts';
import { lockDirectory } from './directory-lock.ts';
import {
  databaseFiles,
  dataEntries,
  identityName,
  innerPrefix,
  isDatabase,
  isLink,
  isOwn,
  markerName,
  noteName,
} from './layout.ts';

/** `old copy`: stale, or possibly so. `damaged`: corrupt. `replaced`: moved by `flotilla unquarantine --replace`. */
export type QuarantineKind = 'old copy' | 'damaged' | 'replaced';

export interface QuarantineMarker {
  readonly kind: QuarantineKind;
  readonly reason: string;
  /** Found by the start-up checks, so running them again shows whether the problem persists. */
  readonly atStartup?: true;
}

/** Why a directory started empty. Kept until the rebuild is complete. */
export interface RebuildNote {
  /** `empty`: nothing was quarantined. */
  readonly kind: QuarantineKind | 'empty';
  readonly reason: string;
  /** The quarantined directory. */
  readonly movedTo?: string;
  /** HTTP addresses of the other members. Present only if the node is known to have been a member. */
  readonly joinAt?: readonly string[] | undefined;
  /** Wall time in ms since 1970, for information. */
  readonly sinceMs: number;
}

export interface QuarantineDirectoryOptions {
  readonly marker: QuarantineMarker;
  readonly wallMs: number;
  /** Limit on quarantined directories per data directory. */
  readonly setAsideMax: number;
  readonly joinAt?: readonly string[];
}

const suffixes: Readonly<Record<QuarantineKind, string>> = {
  'old copy': 'old',
  damaged: 'damaged',
  replaced: 'replaced',
};

/** Durably bars the directory from use, even if it passes the start-up checks. The first finding is kept. */
export function writeQuarantineMarker(directory: string, marker: QuarantineMarker): void {
  const file = path.join(directory, markerName);
  if (!exists(file)) writeChecked(file, marker);
}

/** A corrupt marker still counts. */
export function readQuarantineMarker(directory: string): QuarantineMarker | undefined {
  const file = path.join(directory, markerName);
  if (!exists(file)) return undefined;
  return (readChecked(file) as QuarantineMarker | undefined) ?? { kind: 'damaged', reason: `${file} is corrupt` };
}

/** Quarantines a closed data directory and leaves a rebuild note in its place. Can be repeated after any failure. */
export async function quarantineDirectory(
  directory: string,
  options: QuarantineDirectoryOptions,
): Promise<RebuildNote & { readonly movedTo: string }> {
  const { kind, reason } = options.marker;
  const from = path.resolve(directory);
  try {
    const unlock = await lockDirectory(from);
    try {
      const movedTo = move(from, options);
      const note = { kind, reason, movedTo, joinAt: options.joinAt, sinceMs: options.wallMs };
      writeChecked(path.join(from, noteName), note);
      return note;
    } finally {
      await unlock();
    }
  } catch (error) {
    const why = errorMessage(error);
    throw new Error(
      `cannot quarantine data directory ${directory} (${reason}): ${why}. No data was deleted; fix the cause and restart`,
      { cause: error },
    );
  }
}

function move(from: string, options: QuarantineDirectoryOptions): string {
  const interrupted = interruptedMove(from);
  if (interrupted !== undefined) return moveInto(from, interrupted);
  const others = quarantinedDirectories(from).map((other) => path.basename(other));
  if (others.length >= options.setAsideMax) {
    throw new Error(
      `${others.length} quarantined directories exist (storage.setAsideMax): check the disk, then move ${others.join(', ')} away`,
    );
  }
  const to = `${from}.${nameOf(options)}`;
  if (!maybeRename(from, to)) return quarantineWithin(from, options);
  syncDirectory(path.dirname(from));
  prepareDirectory(from);
  return to;
}

function nameOf({ marker, wallMs }: Pick<QuarantineDirectoryOptions, 'marker' | 'wallMs'>): string {
  return `${suffixes[marker.kind]}-${new Date(wallMs).toISOString().replaceAll(':', '-')}`;
}

function maybeRename(from: string, to: string): boolean {
  const isPlain =
    !isOnOtherVolume(from) &&
    fs.realpathSync(from) !== process.cwd() &&
    fs.readdirSync(from).every((name) => isOwn(name) && !isDatabaseVolume(path.join(from, name)));
  // A sibling that cannot be listed would not be found again.
  if (!isPlain || siblings(from).length === 0) return false;
  // A rename silently replaces an empty directory.
  if (exists(to)) throw new Error(`${to} already exists; move it away`);
  try {
    fs.renameSync(from, to);
    return true;
  } catch {
    return false;
  }
}

function isOnOtherVolume(directory: string): boolean {
  return isLink(directory) || fs.statSync(directory).dev !== fs.statSync(path.dirname(directory)).dev;
}

function isDatabaseVolume(entry: string): boolean {
  return isDatabase(path.basename(entry)) && isOnOtherVolume(entry);
}

/** Moves the node's files into a new subdirectory and returns it. The caller holds the directory lock. */
export function quarantineWithin(
  directory: string,
  options: Pick<QuarantineDirectoryOptions, 'marker' | 'wallMs'>,
): string {
  writeQuarantineMarker(directory, options.marker);
  const to = path.join(directory, innerPrefix + nameOf(options));
  fs.mkdirSync(to, { mode: 0o700 });
  return moveInto(directory, to);
}

/** The target of an unfinished move. Removes empty targets, so that failed attempts do not count against the limit. */
function interruptedMove(directory: string): string | undefined {
  if (readQuarantineMarker(directory) === undefined) return undefined;
  for (const inner of innerDirectories(directory)) if (fs.readdirSync(inner).length === 0) fs.rmdirSync(inner);
  const remaining = [markerName, ...dataEntries(directory)];
  const isTaken = (entry: string): boolean => exists(entry) && !isLink(entry);
  return innerDirectories(directory).findLast((inner) => !remaining.some((name) => isTaken(path.join(inner, name))));
}

function moveInto(from: string, to: string): string {
  syncDirectory(from);
  const entries = dataEntries(from);
  const identity = entries.filter((name) => name === identityName);
  for (const names of [identity, entries.filter((name) => name !== identityName), [markerName]]) {
    for (const name of names) moveEntry(path.join(from, name), path.join(to, name));
    // The three steps must reach the disk in order.
    syncDirectory(to);
    syncDirectory(from);
  }
  return to;
}

/** A database on a volume of its own is quarantined on that volume, and `to` becomes a link to it. */
function moveEntry(from: string, to: string): void {
  try {
    if (!isDatabaseVolume(from) && !isLink(to)) return fs.renameSync(from, to);
  } catch (error) {
    // A bind mount has the device number of its parent and shows only here.
    if ((error as NodeJS.ErrnoException).code !== 'EBUSY' || !isDatabase(path.basename(from))) throw error;
  }
  const inner = path.join(fs.realpathSync(from), path.basename(path.dirname(to)));
  prepareDirectory(inner);
  if (!isLink(to)) fs.symlinkSync(inner, to);
  for (const name of databaseFiles(from)) fs.renameSync(path.join(from, name), path.join(inner, name));
  syncDirectory(inner);
  syncDirectory(from);
}

/** Absolute paths of everything that was quarantined from this data directory. */
export function quarantinedDirectories(directory: string): readonly string[] {
  const from = path.resolve(directory);
  // Only the timestamp of `nameOf` may follow, so that an operator's `data.old-20260101` does not match.
  const isQuarantined = (entry: string): boolean =>
    entry.startsWith(from) &&
    /^\.(old|damaged|replaced)-\d{4}-\d\d-\d\dT[\d-]{8}\.\d{3}Z$/.test(entry.slice(from.length));
  return [...siblings(from).filter(isQuarantined), ...innerDirectories(from)];
}

/** Includes the directory itself. Empty if this user may not list the parent. */
function siblings(directory: string): readonly string[] {
  try {
    return entriesOf(path.dirname(directory));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EACCES' || code === 'EPERM') return [];
    throw error;
  }
}

function innerDirectories(directory: string): readonly string[] {
  return entriesOf(directory).filter((entry) => path.basename(entry).startsWith(innerPrefix));
}

function entriesOf(directory: string): readonly string[] {
  const names = exists(directory) ? fs.readdirSync(directory) : [];
  return names.toSorted().map((name) => path.join(directory, name));
}

/** Undefined unless a rebuild is pending. A corrupt note still counts. */
export function rebuildNote(directory: string): RebuildNote | undefined {
  const file = path.join(directory, noteName);
  if (!exists(file)) return undefined;
  return (
    (readChecked(file) as RebuildNote | undefined) ?? { kind: 'damaged', reason: `${file} is corrupt`, sinceMs: 0 }
  );
}

/** Records that the node joins with no data, unless there is a note already. */
export function noteEmpty(directory: string, wallMs: number, joinAt?: readonly string[]): void {
  if (rebuildNote(directory) !== undefined) return;
  const note: RebuildNote = { kind: 'empty', reason: 'the data directory was empty', joinAt, sinceMs: wallMs };
  writeChecked(path.join(directory, noteName), note);
}

export function forgetRebuild(directory: string): void {
  fs.rmSync(path.join(directory, noteName), { force: true });
  syncDirectory(directory);
}
