/** The peer call that reads a partition's changes. Both directions are validated on arrival. */
import { decodeLineage } from '../../../cluster/replica/lineage.ts';
import type { Change } from '../../../core/kv/changes.ts';
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import { revisionOf } from '../../../core/kv/revision.ts';
import type { Version } from '../../../core/kv/types.ts';
import type {
  ChangePoint,
  ChangesOutcome,
  EntryChanges,
  EntryTransaction,
} from '../../../cluster/replica/change-log.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { decodeAll, isCount, isFields, type Fields } from '../../../base/shapes.ts';
import { isBytes, isPartitionId } from '../../../network/rpc/shapes.ts';
import type { Rpc } from '../../../network/rpc/rpc.ts';

export interface ChangesRequest {
  readonly partition: PartitionId;
  readonly after: ChangePoint;
  readonly bytesMax: number;
  /** How long the receiver may wait if there is no change yet. */
  readonly waitMs: number;
  /** Default: all keys. */
  readonly ranges?: KeyRanges;
}

/** `not_here`: the node has no replica that can serve the read. */
export type ChangesResponse = ChangesOutcome | { readonly type: 'not_here' };

export const changesRpc: Rpc<ChangesRequest, ChangesResponse> = {
  name: 'changes',
  encodeRequest: encodeChangesRequest,
  decodeRequest: decodeChangesRequest,
  encodeResponse: encodeChanges,
  decodeResponse: decodeChanges,
  shutdownReply: () => ({ type: 'not_here' }),
};

export function encodeChangesRequest({ partition, after, bytesMax, waitMs, ranges }: ChangesRequest): Fields {
  return { partition, ...after, bytesMax, waitMs, ...(ranges && { ranges: ranges.encode() }) };
}

export function decodeChangesRequest(payload: unknown): ChangesRequest | undefined {
  if (!isFields(payload)) return undefined;
  const { partition, incarnation, index, bytesMax, waitMs } = payload;
  if (!isPartitionId(partition) || !isCount(bytesMax) || !isCount(waitMs)) return undefined;
  if (!isCount(incarnation) || !isCount(index)) return undefined;
  const ranges = KeyRanges.decode(payload['ranges']);
  if (ranges === undefined && payload['ranges'] !== undefined) return undefined;
  return { partition, after: { incarnation, index }, bytesMax, waitMs, ...(ranges && { ranges }) };
}

/**
 * An entry is `[index, ...changes]`. A change is `[type, key]`, followed for a put by `value, contentType`. If the
 * request's ranges have excluded some of an entry's changes, `[index, ...ordinals]` replaces its index.
 *
 * `incarnation, revision` come last if they differ from the entry's own: the writes of a transaction across partitions
 * have the version of their prepare.
 *
 * `transactions` lists the entries that belong to one: `[index]` for a whole transaction, `[index, id, begunBy]` for
 * a participant's share, and the number of participants after that for the home's. Nodes of 0.8 neither send nor read it.
 */
export function encodeChanges(response: ChangesResponse): Fields {
  if (response.type !== 'changes') return response;
  const { type, through, entries, lineage, locked, lockedSince, finishedThrough } = response;
  const encoded = entries.map(({ index, changes, ordinals }) => {
    const implied = versionOfEntry(through.incarnation, index);
    return [
      ordinals === undefined ? index : [index, ...ordinals],
      ...changes.map((change) => partsOf(change, implied)),
    ];
  });
  const transactions = entries.flatMap(({ index, transaction }) =>
    transaction === undefined ? [] : [[index, ...encodeTransaction(transaction)]],
  );
  return {
    ...{ type, ...through, entries: encoded },
    ...(lineage && { lineage }),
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

function decodeTransaction(encoded: unknown): readonly [index: number, EntryTransaction] | undefined {
  if (!Array.isArray(encoded)) return undefined;
  const [index, id, begunBy, participants] = encoded as unknown[];
  if (!isCount(index)) return undefined;
  if (id === undefined) return [index, { type: 'local' }];
  if (typeof id !== 'string' || !isCount(begunBy) || begunBy > index) return undefined;
  if (participants === undefined) return [index, { type: 'participant', id, begunBy }];
  return isCount(participants) ? [index, { type: 'home', id, begunBy, participants }] : undefined;
}

function partsOf(change: Change, implied: Version): readonly unknown[] {
  const { type, key, incarnation, revision } = change;
  const parts = type === 'put' ? [type, key, change.value, change.contentType] : [type, key];
  const isImplied = incarnation === implied.incarnation && revision === implied.revision;
  return isImplied ? parts : [...parts, incarnation, revision];
}

function versionOfEntry(incarnation: number, index: number): Version {
  return { incarnation, revision: revisionOf(incarnation, index) };
}

export function decodeChanges(payload: unknown): ChangesResponse | undefined {
  if (!isFields(payload)) return undefined;
  const { type, detail, incarnation, index, entries, lockedSince, finishedThrough } = payload;
  if (type === 'not_here') return { type };
  if (type === 'too_old') return typeof detail === 'string' ? { type, detail } : undefined;
  if (type !== 'changes' || !isCount(incarnation) || !isCount(index)) return undefined;
  if (!isAbsentOrAtMost(lockedSince, index) || !isAbsentOrAtMost(finishedThrough, index)) return undefined;
  const transactions = decodeAll(payload['transactions'] ?? [], decodeTransaction);
  const locked = KeyRanges.decode(payload['locked']);
  if (transactions === undefined || (locked === undefined && payload['locked'] !== undefined)) return undefined;
  const byIndex = new Map(transactions);
  const decoded = decodeAll(entries, (entry) => decodeEntry(entry, incarnation, byIndex));
  const lineage = decodeLineage(payload['lineage']);
  if (lineage === undefined && payload['lineage'] !== undefined) return undefined;
  const through = { incarnation, index };
  const unfinished = {
    ...(locked && { locked }),
    ...(lockedSince !== undefined && { lockedSince }),
    ...(finishedThrough !== undefined && { finishedThrough }),
  };
  return decoded && { type, entries: decoded, through, ...(lineage && { lineage }), ...unfinished };
}

function isAbsentOrAtMost(value: unknown, max: number): value is number | undefined {
  return value === undefined || (isCount(value) && value <= max);
}

function decodeEntry(
  entry: unknown,
  incarnation: number,
  transactions: ReadonlyMap<number, EntryTransaction>,
): EntryChanges | undefined {
  if (!Array.isArray(entry)) return undefined;
  const [head, ...parts] = entry as unknown[];
  const isFiltered = Array.isArray(head);
  const [index, ...ordinals] = isFiltered ? (head as unknown[]) : [head];
  if (!isCount(index) || !ordinals.every(isCount) || (isFiltered && ordinals.length !== parts.length)) return undefined;
  const implied = versionOfEntry(incarnation, index);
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

function decodeVersion([incarnation, revision]: readonly unknown[], implied: Version): Version | undefined {
  if (incarnation === undefined) return implied;
  return isCount(incarnation) && isCount(revision) ? { incarnation, revision } : undefined;
}
