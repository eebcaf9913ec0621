/**
 * Changes a record together with its index entries.
 *
 * Safety: every write reads the record in its transaction, so the entries that it deletes are those of the version that
 * it replaces. It also reads each unique entry that it takes, so of two claimants only one commits.
 */
import { ttlMsMax } from '../../api/ttl.ts';
import type { Entry, Tx } from '../connect.ts';
import { refusal } from '../library/errors.ts';
import { asJson, maybeJson } from '../library/json.ts';
import type { Definition, StoredRecord } from './definition.ts';
import type { IndexKeys } from './layout.ts';

interface RecordChange {
  readonly id: string;
  /** The record as this transaction has read it. */
  readonly stored: Entry | undefined;
  /** The new JSON. Without it, the record is deleted. */
  readonly text?: string;
  readonly ttlMs?: number | 'keep' | undefined;
  /** The entry in this index is written even if it is unchanged. */
  readonly building?: IndexKeys;
}

interface EntryChanges {
  readonly added: string[];
  readonly removed: string[];
}

/**
 * An entry outlives its record by this much, because each partition expires keys by its own clock. An entry without its
 * record is ignored, whereas a record without its entry would lose its unique value.
 */
const entryGraceMs = 5 * 60_000;

/** Buffers nothing if it fails with `duplicate`. */
export async function applyChange(definition: Definition, tx: Tx, change: RecordChange): Promise<void> {
  const { id, stored, text, ttlMs } = change;
  const key = definition.records.keyOf(id);
  const { added, removed } = await entryChangesOf(definition, tx, change);
  const needsTtlLeft = ttlMs === 'keep' && stored?.expiresAt !== undefined && added.length > 0;
  const keptMs = needsTtlLeft ? await ttlLeftMs(tx, key) : undefined;
  const leftMs = ttlMs === 'keep' ? keptMs : ttlMs;

  // In this order, a transaction that catches the error at its limit of writes leaves no record without its entries.
  for (const entry of added) tx.setJson(entry, id, expiryOf(leftMs, entryGraceMs));
  if (text === undefined) tx.delete(key);
  else if (ttlMs !== 'keep') tx.set(key, text, { ...asJson, ...expiryOf(ttlMs, 0) });
  else if (text !== stored?.text()) tx.set(key, text, { ...asJson, keepTtl: true });
  for (const entry of removed) tx.delete(entry);
}

async function entryChangesOf(definition: Definition, tx: Tx, change: RecordChange): Promise<EntryChanges> {
  const { id, stored, text, ttlMs, building } = change;
  const before = maybeJson(stored?.text());
  const after = maybeJson(text);
  const keepsExpiry = ttlMs === 'keep' || (ttlMs === undefined && stored?.expiresAt === undefined);
  const changes: EntryChanges = { added: [], removed: [] };
  for (const index of definition.indexes) {
    const from = index.entryOf(id, before);
    const to = index.entryOf(id, after);
    if (from === to && keepsExpiry && index !== building) continue;
    const [owner, holder] = await Promise.all([
      index.unique && to !== undefined ? ownerOf(definition, tx, index, to) : undefined,
      // Until a unique index is built, another record may hold the entry of this one's old value.
      index.unique && from !== undefined ? tx.getJson(from) : id,
    ]);
    if (owner !== undefined && owner.id !== id) {
      const values = JSON.stringify(index.valuesOf(after)).slice(1, -1);
      const detail = `The unique index "${index.name}" of ${definition.name} already has the value ${values}.`;
      throw refusal('duplicate', detail, { key: definition.records.keyOf(owner.id), index: index.name });
    }
    if (to !== undefined) changes.added.push(to);
    if (from !== undefined && from !== to && holder === id) changes.removed.push(from);
  }
  return changes;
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
  return index.entryOf(id, maybeJson(text)) === entry ? { id, text } : undefined;
}

function expiryOf(leftMs: number | undefined, moreMs: number): { ttl?: string } {
  return leftMs === undefined ? {} : { ttl: `${Math.min(leftMs + moreMs, ttlMsMax)}ms` };
}

/** Unlike `expiresAt`, a scan's `ttlMs` does not depend on this machine's clock. */
async function ttlLeftMs(tx: Tx, key: string): Promise<number> {
  for await (const { metadata } of tx.scan(key, { limit: 1, metadata: true })) return Math.ceil(metadata?.ttlMs ?? 0);
  // The record has just expired, so the transaction will run again.
  return 0;
}
