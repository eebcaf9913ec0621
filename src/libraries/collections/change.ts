/**
 * Changes a record together with its index entries.
 *
 * Safety: every write reads the record in its transaction, so the entries that it deletes are those of the version that
 * it replaces. It also reads each unique entry that it takes, so of two claimants only one commits. An insert may
 * compare those keys without reading them: see `create.ts`.
 */
import type { FlotillaError } from '../../client/flotilla-error.ts';
import { refusal } from '../common/errors.ts';
import { maybeJson } from '../common/json.ts';
import type { CollectionDefinition, StoredRecord } from './definition.ts';
import type { DraftWrite, EntryReader, SeenEntry, WriteDraft } from './draft.ts';
import { entryTtlMs, ttlsOf } from './expiry.ts';
import { isPartial, keptEntries, type IndexKeys } from './layout.ts';
import { mayLackEntries, olderOwnerOf } from './older-owners.ts';

export interface RecordChange {
  readonly id: string;
  /** The record as this transaction has read it. */
  readonly stored: SeenEntry | undefined;
  /** The new JSON. Without it, the record is deleted. */
  readonly text?: string;
  readonly ttlMs?: number | 'keep' | undefined;
}

interface EntryChanges {
  readonly added: readonly string[];
  readonly removed: readonly string[];
}

export async function draftChange(
  definition: CollectionDefinition,
  draft: WriteDraft,
  change: RecordChange,
): Promise<void> {
  const { id, stored, ttlMs } = change;
  const key = definition.records.keyOf(id);
  const plan = await planChange(definition, draft, change);
  const needsTtlLeft = ttlMs === 'keep' && stored?.expiresAt !== undefined && plan.added.length > 0;
  const keptMs = needsTtlLeft ? await ttlsOf(draft.tx).leftMs(definition, key, stored) : undefined;
  for (const write of writesOfChange(key, change, plan, keptMs)) draft.add(write);
}

/** `keptMs` is the time that the record has left, if it keeps its TTL. */
export function writesOfChange(
  key: string,
  { id, stored, text, ttlMs }: RecordChange,
  { added, removed }: EntryChanges,
  keptMs?: number,
): DraftWrite[] {
  const keepTtl = ttlMs === 'keep';
  const leftMs = keepTtl ? keptMs : ttlMs;
  // In this order, even a transaction that cannot take writes back leaves no record without its entries.
  const writes = added.map((entry): DraftWrite => ({
    key: entry,
    text: JSON.stringify(id),
    ttlMs: entryTtlMs(leftMs),
  }));
  if (text === undefined) writes.push({ key });
  else if (!keepTtl || text !== stored?.text()) writes.push({ key, text, ttlMs: leftMs, keepTtl });
  for (const entry of removed) writes.push({ key: entry });
  return writes;
}

/** It only reads, and the transaction remembers its reads. So a write can call it early, to fetch what it will need. */
export async function planChange(
  definition: CollectionDefinition,
  reader: EntryReader,
  change: RecordChange,
): Promise<EntryChanges> {
  const { id, stored, text, ttlMs } = change;
  const before = maybeJson(stored?.text());
  const after = maybeJson(text);
  const keepsExpiry = ttlMs === 'keep' || (ttlMs === undefined && stored?.expiresAt === undefined);

  async function planIndex(index: IndexKeys): Promise<EntryChanges> {
    const from = keptEntries(index.entriesOf(id, before), definition);
    const to = keptEntries(index.entriesOf(id, after), definition);
    const added = keepsExpiry ? to.filter((entry) => !from.includes(entry)) : to;
    const removed = from.filter((entry) => !to.includes(entry));
    if (!index.unique) return { added, removed };

    const claimed = added.filter((entry) => !isPartial(entry));
    const [owners, holders] = await Promise.all([
      Promise.all(claimed.map((entry) => ownerOf(definition, reader, index, entry))),
      Promise.all(removed.map(async (entry) => (isPartial(entry) ? id : holderOf(reader, entry)))),
    ]);
    for (const [at, entry] of claimed.entries()) {
      let owner = owners[at];
      if (owner === undefined && mayLackEntries(definition, index) && !from.includes(entry)) {
        owner = await olderOwnerOf(definition, reader, { index, entry, id });
      }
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
  { records }: CollectionDefinition,
  reader: EntryReader,
  index: IndexKeys,
  entry: string,
): Promise<StoredRecord | undefined> {
  const id = await holderOf(reader, entry);
  if (id === undefined) return undefined;
  const source = await reader.get(records.keyOf(id));
  const text = source?.text();
  if (text === undefined) return undefined;
  return index.entriesOf(id, maybeJson(text)).includes(entry) ? { id, text, source } : undefined;
}

/** The id that an entry names. */
async function holderOf(reader: EntryReader, entry: string): Promise<string | undefined> {
  return maybeJson((await reader.get(entry))?.text()) as string | undefined;
}

export function duplicateValue(
  { name, records }: CollectionDefinition,
  index: IndexKeys,
  entry: string,
  owner: StoredRecord,
): FlotillaError {
  const values = index.valuesOf(owner.id, maybeJson(owner.text), entry).map((value) => JSON.stringify(value));
  const detail = `The unique index "${index.name}" of ${name} already has the value ${values.join(',')}.`;
  const advice = index.isDeclared ? '' : ` ${undeclaredAdvice(index)}`;
  return refusal('duplicate', detail + advice, { key: records.keyOf(owner.id), index: index.name });
}

function undeclaredAdvice({ fields, multiEntry }: IndexKeys): string {
  const definition = `{ fields: ${JSON.stringify(fields)}, unique: true${multiEntry ? ', multiEntry: true' : ''} }`;
  return `This program does not declare the index, which holds until dropIndex(${definition}) removes it.`;
}

/** Unlike `Promise.all`, it leaves nothing running when it fails, and fails with the first error in the list. */
export async function allOf<Result>(steps: readonly Promise<Result>[]): Promise<Result[]> {
  const outcomes = await Promise.allSettled(steps);
  return outcomes.map((outcome) => {
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  });
}
