/**
 * Reads the keys for an export as they were at one moment. There are two ways:
 *
 * - A validated scan takes the mark of each page that it reads, and then has the cluster check the marks. It delays no
 *   write and reads only the range, but fails if a key in the range changes meanwhile.
 * - A cut is a backup, of which only the range is kept. It succeeds beside any writer, but pauses writes briefly, reads
 *   the whole cluster, and needs a token that may take backups.
 *
 * Neither knows before its end whether it has succeeded, so the records go to a buffer that each attempt starts afresh.
 */
import { BackupError } from '../../api/backup/backup-error.ts';
import { readBackup } from '../../api/backup/reader.ts';
import { rangesMax } from '../../api/limits.ts';
import { assert } from '../../base/assert.ts';
import { sleep } from '../../base/real-timers.ts';
import { FlotillaError, type Store } from '../../client/connect.ts';
import { flexibleSize, verifiedByReader } from '../../client/library-hooks.ts';
import type { ExportRecord } from './export-format.ts';
import { disjointInOrder, exportRecords } from './exporter.ts';

/** Receives the records in no particular order. */
export interface RecordBuffer {
  add(record: ExportRecord): Promise<void>;
  clear(): Promise<void>;
}

export type Moment =
  /** `leasedKeys` were omitted. A cut counts them only for the whole cluster, so their number may be unknown. */
  | { readonly type: 'read'; readonly leasedKeys: number | undefined }
  /** `mark_expired`: the logs no longer show whether the range has changed. */
  | { readonly type: 'changed' | 'mark_expired'; readonly leasedKeys: number };

/** `result` is that of the last scan. It shows one moment only if `type` is `read`. */
export interface ValidatedScan<Result> {
  readonly type: Moment['type'];
  readonly result: Result;
}

/** The start of a sentence for an error. */
export const failureCauses = {
  changed: 'The keys kept changing while they were read',
  mark_expired: 'The cluster took too many writes to tell whether the keys changed while they were read',
} as const;

const scansMax = 8;
/** No further scan begins after this time, because a long one is unlikely to find its range quiet. */
const scanRetriesMsMax = 30_000;
const scanPauseMsMax = 100;
const cutsMax = 3;
/** The pages that are listed for their marks have no values, so they can be large. */
const markPageKeys = 10_000;

/** The prefix `''` selects all keys. The buffer has them only if the result is `read`. */
export async function readMoment(store: Store, prefixes: readonly string[], buffer: RecordBuffer): Promise<Moment> {
  const range = disjointInOrder(prefixes);
  const { mayScan, mayTakeCut } = await permissionsOf(store);
  const scanOnce = (): Promise<ValidatedScan<number>> => scanInto(store, range, buffer);
  if (!mayTakeCut) return toMoment(await repeatScan(scanOnce));
  // A cut would read the whole cluster for what may be a few quiet keys.
  const scansFirst = mayScan && !range.includes('');
  const scan = scansFirst ? await scanOnce().then(toMoment, ignoreIfBarred) : undefined;
  if (scan?.type === 'read') return scan;
  const cut = await readCut(store, range, buffer).catch(ignoreIfBarred);
  if (cut === undefined) return toMoment(await repeatScan(scanOnce));
  return { type: 'read', leasedKeys: cut.leasedKeys === 0 || range.includes('') ? cut.leasedKeys : scan?.leasedKeys };
}

/**
 * The result is the number of leased keys, which it omits.
 *
 * Safety: the pages cover the range, and the marks are checked after the last page has been read. If all hold, each page
 * was unchanged from its read to its check, and so all of them were current at the instant before the first check.
 */
async function scanInto(store: Store, range: readonly string[], buffer: RecordBuffer): Promise<ValidatedScan<number>> {
  await buffer.clear();
  let leasedKeys = 0;
  const marks: string[] = [];
  const records = exportRecords(
    store,
    range,
    () => (leasedKeys += 1),
    (mark) => marks.push(mark),
  );
  for await (const record of records) await buffer.add(record);
  // Even an empty page has a mark. A check of none would succeed whatever has changed.
  assert(marks.length >= range.length, 'every prefix has a mark');
  return { type: await checkMarks(store, marks), result: leasedKeys };
}

function toMoment({ type, result }: ValidatedScan<number>): Moment {
  return { type, leasedKeys: result };
}

/** This asks first, because a refused request would be audited as a denial. */
async function permissionsOf(store: Store): Promise<Record<'mayScan' | 'mayTakeCut', boolean>> {
  const { required, roles, read } = await store.auth.whoami();
  return {
    mayScan: !required || read.length > 0,
    mayTakeCut: !required || roles.includes('admin') || roles.includes('backup'),
  };
}

/**
 * One way may be open while the other is not: a token may read only other keys, and a user's own role named `backup`
 * cannot take a cut.
 */
function ignoreIfBarred(error: unknown): undefined {
  if (error instanceof FlotillaError && error.code === 'forbidden') return undefined;
  throw error;
}

/** Repeats `attempt` until it shows one moment, or gives up. */
export async function repeatScan<Result>(
  attempt: () => Promise<ValidatedScan<Result>>,
): Promise<ValidatedScan<Result>> {
  const deadlineAtMs = performance.now() + scanRetriesMsMax;
  for (let scans = 1; ; scans += 1) {
    const scan = await attempt();
    if (scan.type === 'read' || scans === scansMax || performance.now() > deadlineAtMs) return scan;
    await sleep(Math.random() * scanPauseMsMax);
  }
}

/**
 * For a `read` that takes no marks itself.
 *
 * Safety: every mark is taken before the first value is read, and checked after the last. If all hold, no part of the
 * range changed between those two instants, even though the marks are checked in several requests.
 */
export async function validatedScan<Result>(
  store: Store,
  range: readonly string[],
  read: () => Promise<Result>,
): Promise<ValidatedScan<Result>> {
  const marks = await marksOf(store, range);
  const result = await read();
  return { type: await checkMarks(store, marks), result };
}

async function marksOf(store: Store, range: readonly string[]): Promise<string[]> {
  const marks: string[] = [];
  for (const prefix of range) {
    let cursor: string | undefined;
    do {
      const page = await store.page({
        prefix,
        cursor,
        limit: markPageKeys,
        ...flexibleSize,
        keysOnly: true,
        marks: true,
      });
      marks.push(...(page.marks ?? []));
      cursor = page.cursor;
    } while (cursor !== undefined);
  }
  return marks;
}

export async function checkMarks(store: Store, marks: readonly string[]): Promise<Moment['type']> {
  let marksAtOnce: number = rangesMax;
  for (let at = 0; at < marks.length;) {
    const ranges = marks.slice(at, at + marksAtOnce);
    try {
      const { succeeded, markExpired } = await store.txn({ ranges });
      if (!succeeded) return markExpired === true ? 'mark_expired' : 'changed';
      at += ranges.length;
    } catch (error) {
      // A mark grows with its keys and the number of partitions, and the size of a request is a setting.
      if (!(error instanceof FlotillaError && error.status === 413 && ranges.length > 1)) throw error;
      marksAtOnce = Math.ceil(ranges.length / 2);
    }
  }
  return 'read';
}

/** A cut is lost with any node that holds a part of it, and when an embedded store moves to another process. */
async function readCut(store: Store, range: readonly string[], buffer: RecordBuffer): Promise<{ leasedKeys: number }> {
  const prefixes = range.map((prefix) => Buffer.from(prefix));
  const takesAll = range.includes('');
  for (let cuts = 1; ; cuts += 1) {
    await buffer.clear();
    try {
      // With `confirm`, and no confirmation, the metrics do not take an export for a backup.
      return await readBackup(store.backup({ credentials: false, confirm: true, ...verifiedByReader }), {
        onRecords: async (records) => {
          for (const { key, value, contentType, ttlMs } of records) {
            if (!takesAll && !prefixes.some((prefix) => prefix.equals(key.subarray(0, prefix.length)))) continue;
            await buffer.add({ key, value, contentType: contentType || undefined, ttlMs: ttlMs || undefined });
          }
        },
      });
    } catch (cause) {
      const isLost = cause instanceof BackupError || (cause instanceof FlotillaError && cause.code === 'backup_failed');
      if (!isLost) throw cause;
      if (cuts < cutsMax) continue;
      const detail = `The export broke off ${cutsMax} times. The last error was: ${cause.message}`;
      throw new FlotillaError({ code: 'backup_failed', detail, outcome: 'not_applied', retryable: true, cause });
    }
  }
}
