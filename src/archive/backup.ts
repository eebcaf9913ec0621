/**
 * Continuous backup, and restoring to a point in time:
 *
 *     import { followBackup } from 'flotilla/backup';
 *
 *     const backup = followBackup(store, 's3://backups/shop', { every: '5s' });
 *     // …
 *     await backup.close();
 *     await store.close();
 */
import { createReadStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDate } from 'node:util/types';
import { BackupError, onlyAnIncrement } from '../api/backup/backup-error.ts';
import { decodePosition } from '../api/backup/position.ts';
import { openBackup } from '../api/backup/reader.ts';
import { backupLimits } from '../api/limits.ts';
import { HeldSource } from '../client/held-source.ts';
import type { BackupSource, Restored, Store } from '../client/connect.ts';
import { invalidArgument } from '../client/flotilla-error.ts';
import { durationMs, is, optionsOf } from '../libraries/common/arguments.ts';
import { refusal } from '../libraries/common/errors.ts';
import { followLimits } from './limits.ts';
import type { BackupDescription, BackupFollower, FollowOptions, RestoreArchiveOptions } from './options.ts';
import type { FoldedFile } from './read/fold.ts';
import { IncrementSources } from './read/increment-sources.ts';
import { parseTime, timeHelp } from './times.ts';
import { ContinuousBackup } from './write/continuous-backup.ts';

export { ArchiveError, type ArchiveErrorCode } from './archive-error.ts';
export type * from './options.ts';

const { everyMsMin, everyMsMax, everyMsDefault, keepMsMin, keepMsDefault } = followLimits;
const isBetween = (value: unknown, least: number, most: number): boolean =>
  typeof value === 'number' && value >= least && value <= most;

const checkFollow = optionsOf('followBackup', {
  every: is.rule('a duration from 100ms to 1h', (it) => isBetween(durationMs(it), everyMsMin, everyMsMax)),
  keep: {
    ...is.rule(
      'a duration from 1s to 10 years with a unit, such as "30d"',
      (it) => /[a-z]/i.test(String(it)) && isBetween(durationMs(it), keepMsMin, Infinity),
    ),
    ifUndefined: () => 'Points older than 7 days would be deleted. If you mean that, omit keep.',
  },
  credentials: is.type('boolean'),
  maxPauseMs: is.rule('a number from 10 to 2000', (it) =>
    isBetween(it, backupLimits.pauseMsMin, backupLimits.pauseMsMax),
  ),
  closeTimeoutMs: is.rule('a number from 1000 to 86400000', (it) => isBetween(it, 1000, 86_400_000)),
  onStored: is.type('function'),
  onError: is.type('function'),
});

const checkRestore = optionsOf('restoreArchive', {
  at: {
    ...is.rule('a Date or a string', (it) => isDate(it) || typeof it === 'string'),
    ifUndefined: () => 'That would restore the newest point. If you mean that, omit it.',
  },
  clusterId: is.type('string'),
  generation: is.whole(2),
  credentials: is.type('boolean'),
  credentialsOnly: is.type('boolean'),
  pauseTtls: is.type('boolean'),
  prefix: is.rule('omitted. Use "flotilla import" to take a part of an archive', () => false),
  ...is.call,
});

/**
 * Keeps `archive`, a directory or `s3://bucket/path`, current with all keys of the store's cluster. It works in the
 * background, retries after failures, and does not keep the process alive. It throws only for an invalid argument.
 *
 * @example
 * ```ts
 * import { followBackup } from 'flotilla/backup';
 *
 * const backup = followBackup(store, './backups', { every: '5s', keep: '30d' });
 * await store.set('person/7', 'Ada');
 * await backup.close(); // Close it before the store, so that it can store a last point.
 * await store.close();
 * ```
 */
export function followBackup(store: Store, archive: string | URL, options: FollowOptions = {}): BackupFollower {
  const location = locationOf('followBackup', store, archive);
  if (/^(?:s3:\/\/)?(?:undefined|null)(?:[/\\]|$)/.test(location)) {
    const remedy = 'Pass the intended location. For a directory of that name, begin the path with "./".';
    throw invalidArgument(
      `The archive is ${JSON.stringify(location)}, which suggests that a setting is missing. ${remedy}`,
    );
  }
  checkFollow(options);
  const {
    every,
    keep,
    credentials = true,
    maxPauseMs,
    closeTimeoutMs,
    onStored = () => undefined,
    onError = warn,
  } = options;
  const times = { everyMs: durationMs(every) ?? everyMsDefault, keepMs: durationMs(keep) ?? keepMsDefault };
  return new ContinuousBackup({
    store,
    location,
    ...times,
    credentials,
    maxPauseMs,
    closeTimeoutMs,
    onStored,
    onError: (error) => onError(error),
  });
}

/**
 * Restores a point of an archive into an empty cluster, like `store.restore`. It first verifies and combines the files
 * in the system's temporary directory. `createdAt` is the point that it chose. Check `warnings`.
 *
 * @example
 * ```ts
 * import { restoreArchive } from 'flotilla/backup';
 *
 * // This restores the newest point. For an earlier one, pass an option such as `{ at: '10m ago' }`.
 * const { keys, warnings = [] } = await restoreArchive(store, './backups');
 * console.log(keys, warnings); // => 1 []
 * ```
 */
export async function restoreArchive(
  store: Store,
  archive: string | URL,
  options: RestoreArchiveOptions = {},
): Promise<Restored> {
  const location = locationOf('restoreArchive', store, archive);
  checkRestore(options);
  const { at, clusterId, ...restoreOptions } = options;
  const atMs = typeof at === 'string' ? (parseTime(at, Date.now()) ?? NaN) : at?.getTime();
  if (Number.isNaN(atMs)) throw invalidArgument(`at is not a valid time. ${timeHelp}`);
  const { savePoint } = await import('./read/save-point.ts');
  const directory = await temporaryDirectory();
  try {
    const { credentialsOnly, credentials = credentialsOnly || undefined, pauseTtls } = options;
    const point = await savePoint(location, { atMs, clusterId, isForRestore: true, credentials, pauseTtls, directory });
    const restored = await store.restore(createReadStream(point.path), restoreOptions);
    const warnings = [...point.warnings, ...(restored.warnings ?? [])];
    return warnings.length === 0 ? restored : { ...restored, warnings };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Verifies a backup or an increment from `store.backup()`. Rejects with `invalid_backup` if it is not intact.
 *
 * @example
 * ```ts
 * import { createReadStream } from 'node:fs';
 * import { describeBackup } from 'flotilla/backup';
 *
 * const { kind, keys } = await describeBackup(createReadStream('./backup.ndjson.gz'));
 * console.log(kind, keys); // => base 1
 * ```
 */
export async function describeBackup(source: BackupSource): Promise<BackupDescription> {
  const held = new HeldSource(source);
  try {
    const file = await openBackup(held.chunks());
    for await (const _ of file.batches);
    const { clusterId, createdAt, position, since } = file.header;
    const kind = since === undefined ? 'base' : 'increment';
    return { kind, clusterId, createdAt: new Date(createdAt), position, keys: file.summary().keys };
  } catch (error) {
    throw asRefusal(error);
  } finally {
    held.release();
  }
}

/**
 * Yields a whole backup for `store.restore`, from a backup and the increments that follow it, oldest first. Fails with
 * `invalid_backup` if one is not intact, or does not continue the one before it. All sources are closed when the
 * iteration ends, for whatever reason.
 *
 * @example
 * ```ts
 * import { open, readFile } from 'node:fs/promises';
 * import { applyIncrements } from 'flotilla/backup';
 *
 * const increments = [await readFile('./monday.ndjson.gz'), await readFile('./tuesday.ndjson.gz')];
 * const base = await open('./backup.ndjson.gz');
 * const { keys } = await store.restore(applyIncrements(base.createReadStream(), increments));
 * console.log(keys); // => 3
 * ```
 */
export function applyIncrements(base: BackupSource, increments: Iterable<BackupSource>): AsyncIterable<Uint8Array> {
  // This is no generator, because one would not listen to its sources before the first iteration.
  const sources = new IncrementSources(base, increments);
  const chunks = folded(sources);
  const iterator: AsyncIterableIterator<Uint8Array> = {
    [Symbol.asyncIterator]: () => iterator,
    next: () => chunks.next(),
    return: () => {
      // A generator that has not started skips its `finally`.
      sources.release();
      return chunks.return();
    },
  };
  return iterator;
}

async function* folded(sources: IncrementSources): AsyncGenerator<Uint8Array, void> {
  const open = async (source: HeldSource, number: number): Promise<FoldedFile> => {
    const file = await openBackup(source.chunks());
    const position = decodePosition(file.header.position ?? '');
    const misfit = (): Error => refusal('invalid_backup', `Increment ${number} does not continue the file before it.`);
    if (position !== undefined && (number > 0 || file.header.since === undefined)) return { ...file, position, misfit };
    await file.close();
    throw position === undefined ? refusal('invalid_backup', 'A backup has no position.') : onlyAnIncrement();
  };
  async function* opened(): AsyncGenerator<FoldedFile> {
    for (const [at, source] of sources.increments.entries()) yield open(source, at + 1);
  }
  let directory: string | undefined;
  try {
    sources.throwIfFailed();
    const { fold } = await import('./read/fold.ts');
    directory = await temporaryDirectory();
    yield* fold({ base: () => open(sources.base, 0), increments: opened(), directory });
  } catch (error) {
    throw asRefusal(error);
  } finally {
    sources.release();
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  }
}

function locationOf(call: string, store: Store, archive: unknown): string {
  const location = archive instanceof URL && archive.protocol === 'file:' ? fileURLToPath(archive) : archive;
  if ('backup' in Object(store) && typeof location === 'string') return location;
  throw invalidArgument(`Pass a store and an archive, as in ${call}(store, './backups').`);
}

function temporaryDirectory(): Promise<string> {
  return mkdtemp(join(tmpdir(), 'flotilla-archive-'));
}

function asRefusal(error: unknown): unknown {
  return error instanceof BackupError ? refusal('invalid_backup', error.message) : error;
}

function warn({ message }: Error): void {
  process.emitWarning(`Continuous backup: ${message}`, { type: 'FlotillaWarning', code: 'FLOTILLA_BACKUP_FAILED' });
}
