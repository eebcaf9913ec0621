/** The peer call that reads a partition's changes. Both directions are validated on arrival. */
import * as v from 'valibot';
import { decodeLineage, encodeLineage, encodePoint } from '../../../cluster/replica/lineage.ts';
import type { Change } from '../../../core/kv/changes.ts';
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import { revisionOf, type Version } from '../../../core/kv/revision.ts';
import type { ChangesOutcome, EntryChanges, EntryTransaction } from '../../../cluster/replica/change-log.ts';
import { decodeAll, isCount, type Fields } from '../../../base/shapes.ts';
import * as field from '../../../network/rpc/fields.ts';
import { decode, defineRpc, type Infer } from '../../../network/rpc/schema.ts';
import { isBytes } from '../../../network/rpc/shapes.ts';

export const keyRangesSchema = field.decodedBy((encoded) => KeyRanges.decode(encoded));

const requestSchema = v.pipe(
  v.object({
    partition: field.partitionId,
    incarnation: field.count,
    index: field.count,
    bytesMax: field.count,
    /** How long the receiver may wait if there is no change yet. */
    waitMs: field.count,
    /** Default: all keys. */
    ranges: v.optional(keyRangesSchema),
  }),
  v.transform(({ incarnation: generation, index, ...rest }) => ({ after: { generation, index }, ...rest })),
);
export type ChangesRequest = Infer<typeof requestSchema>;

/** `not_here`: the node has no replica that can serve the read. */
export type ChangesResponse = ChangesOutcome | { readonly type: 'not_here' };
export const changesSchema = field.decodedBy(decodeChanges);

export const changesRpc = defineRpc({
  name: 'changes',
  request: requestSchema,
  response: changesSchema,
  encodeRequest: encodeChangesRequest,
  encodeResponse: encodeChanges,
  shutdownReply: () => ({ type: 'not_here' }) as const,
});

export function encodeChangesRequest({ partition, after, bytesMax, waitMs, ranges }: ChangesRequest): Fields {
  return { partition, ...encodePoint(after), bytesMax, waitMs, ...(ranges && { ranges: ranges.encode() }) };
}

/**
 * An entry is `[index, ...changes]`. A change is `[type, key]`, followed for a put by `value, contentType`. If the
 * request's ranges have excluded some of an entry's changes, `[index, ...ordinals]` replaces its index.
 *
 * `generation, revision` come last if they differ from the entry's own: the writes of a transaction across partitions
 * have the version of their prepare.
 *
 * `transactions` lists the entries that belong to one: `[index]` for a whole transaction, `[index, id, begunBy]` for
 * a participant's share, and the number of participants after that for the home's.
 */
export function encodeChanges(response: ChangesResponse): Fields {
  if (response.type !== 'changes') return response;
  const { type, through, entries, lineage, locked, lockedSince, finishedThrough } = response;
  const encoded = entries.map(({ index, changes, ordinals }) => {
    const implied = versionOfEntry(through.generation, index);
    return [
      ordinals === undefined ? index : [index, ...ordinals],
      ...changes.map((change) => partsOf(change, implied)),
    ];
  });
  const transactions = entries.flatMap(({ index, transaction }) =>
    transaction === undefined ? [] : [[index, ...encodeTransaction(transaction)]],
  );
  return {
    ...{ type, ...encodePoint(through), entries: encoded },
    ...(lineage && { lineage: encodeLineage(lineage) }),
    ...(locked && { locked: locked.encode() }),
    ...(lockedSince !== undefined && { lockedSince }),
    ...(finishedThrough !== undefined && { finishedThrough }),
    ...(transactions.length > 0 && { transactions }),
  };
}

function encodeTransaction(transaction: EntryTransaction): readonly unknown[] {
  if (transaction.type === 'local') return [];
  const { id, begunBy } = transaction;
  return transaction.type === 'home' ? [id, begunBy, transaction.participants] : [id, begunBy];
}

function partsOf(change: Change, implied: Version): readonly unknown[] {
  const { type, key, generation, revision } = change;
  const parts = type === 'put' ? [type, key, change.value, change.contentType] : [type, key];
  const isImplied = generation === implied.generation && revision === implied.revision;
  return isImplied ? parts : [...parts, generation, revision];
}

function versionOfEntry(generation: number, index: number): Version {
  return { generation, revision: revisionOf(generation, index) };
}

const transactionSchema = v.union([
  v.pipe(
    v.tuple([field.count, v.undefined()]),
    v.transform(([index]) => [index, { type: 'local' }] as const),
  ),
  v.pipe(
    v.tuple([field.count, v.string(), field.count, v.optional(field.count)]),
    v.check(([index, , begunBy]) => begunBy <= index),
    v.transform(([index, id, begunBy, participants]): [number, EntryTransaction] => [
      index,
      participants === undefined ? { type: 'participant', id, begunBy } : { type: 'home', id, begunBy, participants },
    ]),
  ),
]);

const responseSchema = v.variant('type', [
  v.object({
    type: v.literal('changes'),
    incarnation: field.count,
    index: field.count,
    entries: v.unknown(),
    transactions: v.nullish(v.array(transactionSchema)),
    lineage: v.optional(field.decodedBy(decodeLineage)),
    locked: v.optional(keyRangesSchema),
    lockedSince: v.optional(field.count),
    finishedThrough: v.optional(field.count),
  }),
  v.object({ type: v.literal('too_old'), detail: v.string() }),
  v.object({ type: v.literal('not_here') }),
]);

/** The entries are decoded by hand, because a schema takes two to three times as long for each change. */
export function decodeChanges(payload: unknown): ChangesResponse | undefined {
  const response = decode(responseSchema, payload);
  if (response?.type !== 'changes') return response;
  const { incarnation: generation, index, entries: encoded, transactions, ...rest } = response;
  if ((rest.lockedSince ?? 0) > index || (rest.finishedThrough ?? 0) > index) return undefined;
  const byIndex = new Map<number, EntryTransaction>(transactions);
  const entries = decodeAll(encoded, (entry) => decodeEntry(entry, generation, byIndex));
  // MessagePack has no undefined, so an optional field is either absent or set.
  return entries && ({ entries, through: { generation, index }, ...rest } as ChangesResponse);
}

function decodeEntry(
  entry: unknown,
  generation: number,
  transactions: ReadonlyMap<number, EntryTransaction>,
): EntryChanges | undefined {
  if (!Array.isArray(entry)) return undefined;
  const [head, ...parts] = entry as unknown[];
  const isFiltered = Array.isArray(head);
  const [index, ...ordinals] = isFiltered ? (head as unknown[]) : [head];
  if (!isCount(index) || !ordinals.every(isCount) || (isFiltered && ordinals.length !== parts.length)) return undefined;
  const implied = versionOfEntry(generation, index);
  const changes = decodeAll(parts, (part) => decodePart(part, implied));
  const transaction = transactions.get(index);
  return changes && { index, changes, ...(isFiltered && { ordinals }), ...(transaction && { transaction }) };
}

function decodePart(part: unknown, implied: Version): Change | undefined {
  if (!Array.isArray(part)) return undefined;
  const [type, key, value, contentType] = part as unknown[];
  const version = decodeVersion(part.slice(type === 'put' ? 4 : 2), implied);
  if (!isBytes(key) || version === undefined) return undefined;
  if (type === 'delete' || type === 'expire') return { type, key, ...version };
  if (type !== 'put' || !isBytes(value) || typeof contentType !== 'string') return undefined;
  return { type, key, value, contentType, ...version };
}

function decodeVersion([generation, revision]: readonly unknown[], implied: Version): Version | undefined {
  if (generation === undefined) return implied;
  return isCount(generation) && isCount(revision) ? { generation, revision } : undefined;
}
