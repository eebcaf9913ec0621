/**
 * Changes a record together with its index entries.
 *
 * Safety: every write reads the record in its transaction, so the entries that it deletes are those of the version that
 * it replaces. It also reads each unique entry that it takes, so of two claimants only one commits.
 */
import type { Entry, Tx } from '../connect.ts';
import type { FlotillaError } from '../flotilla-error.ts';
import { refusal } from '../library/errors.ts';
import { asJson, maybeJson } from '../library/json.ts';
import type { Definition, StoredRecord } from './definition.ts';
import { entryExpiry, recordExpiry, ttlsOf } from './expiry.ts';
import type { IndexKeys } from './layout.ts';

export interface RecordChange {
  readonly id: string;
  /** The record as this transaction has read it. */
  readonly stored: Entry | undefined;
  /** The new JSON. Without it, the record is deleted. */
  readonly text?: string;
  readonly ttlMs?: number | 'keep' | undefined;
}

interface EntryChanges {
  readonly added: readonly string[];
  readonly removed: readonly string[];
}

/** Buffers nothing if it fails with `duplicate`. */
export async function applyChange(definition: Definition, tx: Tx, change: RecordChange): Promise<void> {
  const { id, stored, text, ttlMs } = change;
  const key = definition.records.keyOf(id);
  const { added, removed } = await planChange(definition, tx, change);
  const needsTtlLeft = ttlMs === 'keep' && stored?.expiresAt !== undefined && added.length > 0;
  const keptMs = needsTtlLeft ? await ttlsOf(tx).leftMs(definition, key, stored) : undefined;
  const leftMs = ttlMs === 'keep' ? keptMs : ttlMs;

  // In this order, a transaction that catches the error at its limit of writes leaves no record without its entries.
  for (const entry of added) tx.setJson(entry, id, entryExpiry(leftMs));
  if (text === undefined) tx.delete(key);
  else if (ttlMs !== 'keep') tx.set(key, text, { ...asJson, ...recordExpiry(ttlMs) });
  else if (text !== stored?.text()) tx.set(key, text, { ...asJson, keepTtl: true });
  for (const entry of removed) tx.delete(entry);
  if (leftMs !== undefined) ttlsOf(tx).remember(key, leftMs);
}

/** It only reads, and the transaction remembers its reads. So a write can call it early, to fetch what it will need. */
export async function planChange(definition: Definition, tx: Tx, change: RecordChange): Promise<EntryChanges> {
  const { id, stored, text, ttlMs } = change;
  const before = maybeJson(stored?.text());
  const after = maybeJson(text);
  const keepsExpiry = ttlMs === 'keep' || (ttlMs === undefined && stored?.expiresAt === undefined);

  async function planIndex(index: IndexKeys): Promise<EntryChanges> {
    const from = index.entriesOf(id, before);
    const to = index.entriesOf(id, after);
    const added = keepsExpiry ? to.filter((entry) => !from.includes(entry)) : to;
    const removed = from.filter((entry) => !to.includes(entry));
    if (!index.unique) return { added, removed };

    const [owners, holders] = await Promise.all([
      Promise.all(added.map((entry) => ownerOf(definition, tx, index, entry))),
      Promise.all(removed.map((entry) => tx.getJson(entry))),
    ]);
    for (const [at, entry] of added.entries()) {
      const owner = owners[at];
      if (owner !== undefined && owner.id !== id) throw duplicateValue(definition, index, entry, owner);
    }
    // Until a unique index is built, another record may hold the entry of this one's old value.
    return { added, removed: removed.filter((_, at) => holders[at] === id) };
  }

  const plans = await allOf(definition.indexes.map(planIndex));
  return { added: plans.flatMap(({ added }) => added), removed: plans.flatMap(({ removed }) => removed) };
}

/** The record that holds a unique entry. An entry whose record has expired or has another value is free. */
export async function ownerOf(
  { records }: Definition,
  reader: Pick<Tx, 'get'>,
  index: IndexKeys,
  entry: string,
): Promise<StoredRecord | undefined> {
  const id = (await reader.get(entry))?.json<string>();
  if (id === undefined) return undefined;
  const text = (await reader.get(records.keyOf(id)))?.text();
  if (text === undefined) return undefined;
  return index.entriesOf(id, maybeJson(text)).includes(entry) ? { id, text } : undefined;
}

export function duplicateValue(
  { name, records }: Definition,
  index: IndexKeys,
  entry: string,
  owner: StoredRecord,
): FlotillaError {
  const values = index.valuesOf(owner.id, maybeJson(owner.text), entry).map((value) => JSON.stringify(value));
  const detail = `The unique index "${index.name}" of ${name} already has the value ${values.join(',')}.`;
  return refusal('duplicate', detail, { key: records.keyOf(owner.id), index: index.name });
}

/** Unlike `Promise.all`, it leaves nothing running when it fails, and fails with the first error in the list. */
export async function allOf<Result>(steps: readonly Promise<Result>[]): Promise<Result[]> {
  const outcomes = await Promise.allSettled(steps);
  return outcomes.map((outcome) => {
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  });
}
