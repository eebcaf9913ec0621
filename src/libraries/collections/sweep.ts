/**
 * The second pass of a build: deletes the entries that no record has.
 *
 * Safety: a record is read after its entry, and the entry is deleted only if it is unchanged. A writer that has given
 * the record that value since has also written the entry.
 */
import { operationsMax } from '../../api/limits.ts';
import type { CallOptions, Entry, ScanKey, Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { isId } from '../common/arguments.ts';
import { maybeJson } from '../common/json.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { latest } from '../common/latest.ts';
import type { CollectionDefinition, StoredRecord } from './definition.ts';
import type { GroupPace } from './groups.ts';
import type { IndexKeys } from './layout.ts';

interface Sweep {
  readonly definition: CollectionDefinition;
  readonly index: IndexKeys;
  readonly call: CallOptions;
}

interface Swept {
  /** It omits the entries of records that have just expired, which are no fault. */
  readonly deleted: number;
  /** The last key that was visited. Undefined at the end of the index. */
  readonly last: string | undefined;
}

/** One batch deletes them. */
export const entriesPerSweepMax = operationsMax;

/** Visits the next entries after the key `after`. */
export async function sweepEntries(sweep: Sweep, pace: GroupPace, after: string | undefined): Promise<Swept> {
  const { definition, index, call } = sweep;
  const limit = pace.count;
  const range = { prefix: index.prefix, ...latest, ...(after !== undefined && { after }) };
  const entries = await Array.fromAsync(
    definition.store.scan({ ...range, ...call, limit, pageSize: limit, ...flexibleSize }),
  );
  const records = await recordsOfEntries(definition, entries, call);
  pace.hasRead(records);

  const stale = entries.filter(({ keyText }, at) => {
    const record = records[at];
    return record === undefined || !index.entriesOf(record.id, maybeJson(record.text)).includes(keyText);
  });
  const deleted = await deleteUnchanged(definition.store, stale, call);
  return {
    deleted: deleted.filter(({ expiresAt }) => expiresAt === undefined).length,
    last: entries[limit - 1]?.keyText,
  };
}

/** The record that each entry names, if it exists. An entry that another program wrote may name none. */
export async function recordsOfEntries(
  { store, records }: CollectionDefinition,
  entries: readonly (Pick<Entry, 'text'> | undefined)[],
  call: CallOptions,
): Promise<((StoredRecord & Pick<Entry, 'value'>) | undefined)[]> {
  const named = entries.map((entry) => maybeJson(entry?.text()));
  const ids = [...new Set(named.filter(isId))];
  const stored = await store.getMany(ids.map(records.keyOf), { ...call, atomic: false });
  const found = new Map<unknown, StoredRecord & Pick<Entry, 'value'>>();
  for (const [at, id] of ids.entries()) {
    const record = stored[at];
    if (record !== undefined) found.set(id, { id, text: record.text(), value: record.value });
  }
  return named.map((id) => found.get(id));
}

/** Returns the keys that it has deleted. One batch must be able to hold them. */
export async function deleteUnchanged(store: Store, keys: ScanKey[], call: CallOptions): Promise<ScanKey[]> {
  if (keys.length === 0) return [];
  try {
    const deletes = keys.map(({ key, etag }) => ({ op: 'delete', key, ifMatch: etag }) as const);
    const results = await store.batch(deletes, call);
    return keys.filter((_, at) => results[at]?.type === 'delete');
  } catch (error) {
    // A node may accept only smaller requests.
    if (keys.length === 1 || !hasCode(error, 'value_too_large')) throw error;
    const half = Math.ceil(keys.length / 2);
    const first = await deleteUnchanged(store, keys.slice(0, half), call);
    return [...first, ...(await deleteUnchanged(store, keys.slice(half), call))];
  }
}
