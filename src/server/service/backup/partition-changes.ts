/**
 * One partition's part of an increment: the keys that its log names since an earlier cut, each with its state in the
 * later cut's view. Nothing is replayed, so a key appears once however often it changed, and no transaction is torn.
 *
 * Safety: a key that is not named has the same record in both views, or has expired in between, which the reader works
 * out from the log times. Naming a key that has not changed is harmless. Wherever the log cannot name all changes, the
 * increment is refused.
 */
import type { BackupRecord } from '../../../api/backup/format.ts';
import type { ChangeLog } from '../../../cluster/replica/change-log.ts';
import type { HeldState } from '../../../cluster/replica/write/write-hold.ts';
import { ownsKey } from '../../../core/kv/range-record.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import { isExpired, type KeyValue, type StateWrite } from '../../../core/kv/types.ts';
import type { StateView } from '../../../core/ports/storage.ts';
import { deletion, type ChangesUnknown, type LogMark, type BackupPage, type BackupPageLimits } from './messages.ts';

export interface ChangeSources {
  readonly held: HeldState;
  /**
   * The writes of the committed, unfinished shares that the cut has applied to its view. Their keys count as changed.
   * The entries that finish those shares come after the cut, so the increment would otherwise have half of a
   * transaction.
   */
  readonly amendments: readonly StateWrite[];
  /** Whether the view has keys with a TTL. */
  readonly hasExpiring: boolean;
  readonly log: Pick<ChangeLog, 'readKeys' | 'fingerprintAt'>;
  /** False once the cut is released or the replica has stopped. */
  readonly isReadable: () => boolean;
}

/** Shared by the partitions of one cut on one node. */
export interface ChangeBudget {
  /** The memory that is left for keys. */
  keyBytes: number;
  /** Lets other work run once enough of the log has been decoded. */
  readonly pause: (logBytes: number) => Promise<void>;
}

/** The log is decoded in slices of this size. */
export const sliceBytes = 128 * 1024;
const keyOverheadBytes = 64;
/** Lookups block the event loop, so these pages are shorter than those of a scan. */
const pageKeysMax = 256;

/** Resolves with the changed keys, by `lockName`. Rejects with a StorageCorruption. */
export async function changedKeys(
  { held, amendments, hasExpiring, log, isReadable }: ChangeSources,
  since: LogMark,
  budget: ChangeBudget,
): Promise<readonly string[] | ChangesUnknown> {
  const { generation, index: last } = held.point;
  const fingerprint = since.index > last ? -1 : log.fingerprintAt({ generation, index: since.index });
  if (fingerprint === undefined) return unknown('compacted');
  if (fingerprint !== since.fingerprint) return unknown('diverged');
  // A key that had expired at the earlier cut could be live again, without an entry that names it.
  if (hasExpiring && held.logTime < since.logTime) return unknown('time_stepped_back');

  const names = new Set<string>();
  const add = (key: Uint8Array): void => {
    const name = lockName(key);
    // The log also names the keys of refused touches. One that has moved to a child must not count as deleted.
    if (names.has(name) || !ownsKey(held.range, key)) return;
    names.add(name);
    budget.keyBytes -= name.length + keyOverheadBytes;
  };
  for (const write of amendments) if (write.type === 'put' || write.type === 'delete') add(write.key);
  for (let index = since.index; index < last;) {
    const slice = isReadable() ? log.readKeys({ generation, index }, sliceBytes) : undefined;
    if (slice === undefined) return unknown('compacted');
    const entries = slice.entries.slice(0, last - index);
    for (const keys of entries) {
      if (keys === undefined) return unknown('compacted');
      for (const key of keys) add(key);
    }
    index += entries.length;
    if (budget.keyBytes < 0) return unknown('too_many');
    await budget.pause(slice.bytes);
  }
  return [...names];
}

/** `from` is empty, or the `next` of a page. Rejects if storage fails. */
export async function changesPage(
  { view, logTime }: { readonly view: StateView; readonly logTime: number },
  names: readonly string[],
  { from, limit, bytesMax }: BackupPageLimits & { readonly from: Uint8Array },
): Promise<BackupPage> {
  const first = Number(Buffer.from(from).toString());
  const keys = names.slice(first, first + Math.min(limit, pageKeysMax)).map((name) => Buffer.from(name, 'latin1'));
  const found = await view.lookUp(keys, bytesMax);
  const records = found.map((value, at) => recordOf(keys[at] as Buffer, value, logTime));
  const next = first + records.length;
  return { type: 'page', records, expired: 0, leased: 0, next: next < names.length ? Buffer.from(`${next}`) : null };
}

/** A full backup omits expired and leased keys, so here they are deleted. Otherwise an earlier value would remain. */
function recordOf(key: Uint8Array, found: KeyValue | undefined, logTime: number): BackupRecord {
  if (found === undefined || found.leased === true || isExpired(found.record, logTime)) return deletion(key);
  const { value, contentType, expiresAt } = found.record;
  return { key, value, contentType, ttlMs: expiresAt === 0 ? 0 : expiresAt - logTime };
}

function unknown(cause: ChangesUnknown['cause']): ChangesUnknown {
  return { type: 'unknown', cause };
}
