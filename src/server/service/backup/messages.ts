/** The peer calls with which a backup's coordinator takes and reads a cut. `cut.ts` explains the protocol. */
import type { BackupRecord } from '../../../api/backup/format.ts';
import type { Finish } from '../../../core/kv/commands/two-phase.ts';
import { branches } from '../../../core/kv/intents.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { notification, type Rpc } from '../../../network/rpc/rpc.ts';
import { decodeAll, fieldsOf, isCount, isListOf } from '../../../base/shapes.ts';
import { isBytes, isPartitionId } from '../../../network/rpc/shapes.ts';

export interface CutId {
  readonly cut: string;
}

export interface HoldRequest extends CutId {
  /** The partitions that the receiver is believed to lead. */
  readonly partitions: readonly PartitionId[];
  /** Writes resume after this time, even if the cut is unfinished. */
  readonly pauseMs: number;
}

/** One partition in a cut. `keys` and `bytes` include expired, leased and moved keys. */
export interface PartitionCut {
  readonly partition: PartitionId;
  readonly generation: number;
  /** Includes the partition's revision base. */
  readonly index: number;
  readonly keys: number;
  readonly bytes: number;
  /** The partitions that were split from it. Absent if there are none. */
  readonly children?: readonly PartitionId[];
}

/**
 * - `busy`: the node has too many cuts open.
 * - `contended`: another cut is holding a partition.
 * - `not_leader`: the node does not lead a partition, or could not confirm that it does.
 * - `slow`: a partition had not applied its log when the pause ended.
 * - `changed`: a partition committed an entry between the rounds.
 * - `restoring`: a partition is closed for a restore.
 * - `gone`: the node does not have the cut, because it has restarted, is stopping or has given the cut up.
 */
const reasons = ['busy', 'contended', 'not_leader', 'slow', 'changed', 'restoring', 'gone'] as const;

export interface SourceFailure {
  readonly type: 'failed';
  readonly reason: (typeof reasons)[number];
}

/** A share of a transaction that its home had committed at the cut. */
export interface CommittedShare extends Finish {
  readonly partition: PartitionId;
}

export type HoldResponse = { readonly type: 'held'; readonly shares: readonly CommittedShare[] } | SourceFailure;

export interface ConfirmRequest extends CutId {
  /** Only the shares of the receiver's partitions. */
  readonly shares: readonly CommittedShare[];
}

export type ConfirmResponse =
  | { readonly type: 'confirmed'; readonly partitions: readonly PartitionCut[] }
  | SourceFailure;

/** Reading keeps no position, so a request may be repeated. */
export interface PageRequest extends CutId {
  readonly partition: PartitionId;
  /** The first key, inclusive. */
  readonly from: Uint8Array;
}

export interface Page {
  readonly type: 'page';
  readonly records: readonly BackupRecord[];
  /** The keys in the page's range that were omitted. */
  readonly expired: number;
  readonly leased: number;
  /** Where the next page starts, or null after the last one. */
  readonly next: Uint8Array | null;
}

export function failed(reason: SourceFailure['reason']): SourceFailure {
  return { type: 'failed', reason };
}

export const holdRpc: Rpc<HoldRequest, HoldResponse> = {
  name: 'backup.hold',
  decodeRequest(payload) {
    const { cut, partitions, pauseMs } = fieldsOf(payload);
    if (typeof cut !== 'string' || !isListOf(partitions, isPartitionId)) return undefined;
    return isCount(pauseMs) ? { cut, partitions, pauseMs } : undefined;
  },
  decodeResponse(payload) {
    const { type, shares } = fieldsOf(payload);
    return type === 'held' && isListOf(shares, isShare) ? { type, shares } : decodeFailure(payload);
  },
  shutdownReply: () => failed('gone'),
};

export const confirmRpc: Rpc<ConfirmRequest, ConfirmResponse> = {
  name: 'backup.confirm',
  decodeRequest(payload) {
    const { cut, shares } = fieldsOf(payload);
    return typeof cut === 'string' && isListOf(shares, isShare) ? { cut, shares } : undefined;
  },
  decodeResponse(payload) {
    const { type, partitions } = fieldsOf(payload);
    return type === 'confirmed' && isListOf(partitions, isPartitionCut) ? { type, partitions } : decodeFailure(payload);
  },
  shutdownReply: () => failed('gone'),
};

/** On the wire a record is an array, which saves its field names. */
export const pageRpc: Rpc<PageRequest, Page | SourceFailure> = {
  name: 'backup.page',
  decodeRequest(payload) {
    const { cut, partition, from } = fieldsOf(payload);
    return typeof cut === 'string' && isPartitionId(partition) && isBytes(from) ? { cut, partition, from } : undefined;
  },
  encodeResponse: (page) =>
    page.type === 'page'
      ? { ...page, records: page.records.map(({ key, value, contentType, ttlMs }) => [key, value, contentType, ttlMs]) }
      : page,
  decodeResponse(payload) {
    const { type, records: rows, expired, leased, next } = fieldsOf(payload);
    if (type !== 'page') return decodeFailure(payload);
    const records = decodeAll(rows, decodeRecord);
    if (records === undefined || !isCount(expired) || !isCount(leased)) return undefined;
    return next === null || isBytes(next) ? { type, records, expired, leased, next } : undefined;
  },
  shutdownReply: () => failed('gone'),
};

/** Keeps a cut open while the coordinator reads from other nodes or waits for its client. */
export const renewRpc = notification('backup.renew', decodeCutId);

export const releaseRpc = notification('backup.release', decodeCutId);

/** Tells every member when a backup succeeded, for their metrics. `at` is wall time in ms. */
export const succeededRpc = notification('backup.succeeded', (payload) => {
  const { at } = fieldsOf(payload);
  return isCount(at) ? { at } : undefined;
});

function decodeCutId(payload: unknown): CutId | undefined {
  const { cut } = fieldsOf(payload);
  return typeof cut === 'string' ? { cut } : undefined;
}

function decodeFailure(payload: unknown): SourceFailure | undefined {
  const fields = fieldsOf(payload);
  const reason = reasons.find((known) => known === fields['reason']);
  return fields['type'] === 'failed' && reason !== undefined ? failed(reason) : undefined;
}

function isShare(share: unknown): share is CommittedShare {
  const { step, partition, id, revision, branch } = fieldsOf(share);
  const numbers = [revision, fieldsOf(id)['revision'], fieldsOf(id)['serial'] ?? 0];
  const places = [partition, fieldsOf(id)['home']];
  return (
    step === 'finish' && places.every(isPartitionId) && numbers.every(isCount) && branches.some((one) => one === branch)
  );
}

function isPartitionCut(value: unknown): value is PartitionCut {
  const { partition, generation, index, keys, bytes, children = [] } = fieldsOf(value);
  return (
    isPartitionId(partition) && isListOf(children, isPartitionId) && [generation, index, keys, bytes].every(isCount)
  );
}

function decodeRecord(row: unknown): BackupRecord | undefined {
  if (!Array.isArray(row)) return undefined;
  const [key, value, contentType, ttlMs] = row as unknown[];
  if (!isBytes(key) || !isBytes(value) || typeof contentType !== 'string' || !isCount(ttlMs)) return undefined;
  return { key, value, contentType, ttlMs };
}
