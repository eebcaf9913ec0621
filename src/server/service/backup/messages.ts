/** The peer calls with which a backup's coordinator takes and reads a cut. `cut.ts` explains the protocol. */
import type { BackupRecord } from '../../../api/backup/format.ts';
import type { PartitionMark } from '../../../api/backup/position.ts';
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
  readonly mark: LogMark;
}

/** The part of a position that only the partition's leader knows. */
export type LogMark = Pick<PartitionMark, 'index' | 'fingerprint' | 'logTime'>;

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

/** Asks for the keys that changed since an earlier cut, which the receiver keeps until the cut is released. */
export interface ChangesRequest extends CutId {
  /** Only the receiver's partitions. */
  readonly since: readonly (LogMark & { readonly partition: PartitionId })[];
}

export interface ChangeCount {
  readonly partition: PartitionId;
  readonly keys: number;
}

/**
 * - `compacted`: the log does not reach back far enough.
 * - `diverged`: the log does not have the entry that the earlier cut showed.
 * - `time_stepped_back`: log time is earlier than it was at that cut.
 * - `too_many`: the keys exceed `backupLimits.changedKeyBytesMax`.
 */
const unknownCauses = ['compacted', 'diverged', 'time_stepped_back', 'too_many'] as const;

export interface ChangesUnknown {
  readonly type: 'unknown';
  readonly cause: (typeof unknownCauses)[number];
}

export type ChangesResponse =
  | { readonly type: 'changes'; readonly counts: readonly ChangeCount[] }
  | (ChangesUnknown & { readonly partition: PartitionId })
  | SourceFailure;

/** Reading keeps no position, so a request may be repeated. */
export interface PageRequest extends CutId {
  readonly partition: PartitionId;
  /** Empty, or the `next` of a page. */
  readonly from: Uint8Array;
  /** Reads only the keys that a `ChangesRequest` has found. */
  readonly changes?: true;
}

export interface PageLimits {
  readonly limit: number;
  readonly bytesMax: number;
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

export function deletion(key: Uint8Array): BackupRecord {
  return { key, value: key.subarray(0, 0), contentType: '', ttlMs: 0, deleted: true };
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

export const changesRpc: Rpc<ChangesRequest, ChangesResponse> = {
  name: 'backup.changes',
  decodeRequest(payload) {
    const { cut, since } = fieldsOf(payload);
    const isSince = (one: unknown): one is ChangesRequest['since'][number] =>
      isLogMark(one) && isPartitionId(fieldsOf(one)['partition']);
    return typeof cut === 'string' && isListOf(since, isSince) ? { cut, since } : undefined;
  },
  decodeResponse(payload) {
    const { type, counts, partition, cause: sent } = fieldsOf(payload);
    const cause = unknownCauses.find((known) => known === sent);
    if (type === 'unknown' && cause !== undefined && isPartitionId(partition)) return { type, cause, partition };
    return type === 'changes' && isListOf(counts, isChangeCount) ? { type, counts } : decodeFailure(payload);
  },
  shutdownReply: () => failed('gone'),
};

/** On the wire a record is an array, which saves its field names. That of a deleted key has only the key. */
export const pageRpc: Rpc<PageRequest, Page | SourceFailure> = {
  name: 'backup.page',
  decodeRequest(payload) {
    const { cut, partition, from, changes } = fieldsOf(payload);
    if (typeof cut !== 'string' || !isPartitionId(partition) || !isBytes(from)) return undefined;
    return changes === true ? { cut, partition, from, changes } : { cut, partition, from };
  },
  encodeResponse: (page) => (page.type === 'page' ? { ...page, records: page.records.map(encodeRecord) } : page),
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
export const succeededRpc = notification('backup.succeeded', decodeTime);

/** Likewise for the time of the newest point that a continuous backup has stored. */
export const storedRpc = notification('backup.stored', decodeTime);

function decodeTime(payload: unknown): { readonly at: number } | undefined {
  const { at } = fieldsOf(payload);
  return isCount(at) ? { at } : undefined;
}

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
  const { partition, generation, index, keys, bytes, children = [], mark } = fieldsOf(value);
  if (!isLogMark(mark)) return false;
  return (
    isPartitionId(partition) && isListOf(children, isPartitionId) && [generation, index, keys, bytes].every(isCount)
  );
}

function isLogMark(value: unknown): value is LogMark {
  const { index, fingerprint, logTime } = fieldsOf(value);
  return [index, fingerprint, logTime].every(isCount);
}

function isChangeCount(value: unknown): value is ChangeCount {
  const { partition, keys } = fieldsOf(value);
  return isPartitionId(partition) && isCount(keys);
}

function encodeRecord({ key, value, contentType, ttlMs, deleted }: BackupRecord): readonly unknown[] {
  return deleted === true ? [key] : [key, value, contentType, ttlMs];
}

function decodeRecord(row: unknown): BackupRecord | undefined {
  if (!Array.isArray(row)) return undefined;
  const [key, value, contentType, ttlMs] = row as unknown[];
  if (isBytes(key) && row.length === 1) return deletion(key);
  if (!isBytes(key) || !isBytes(value) || typeof contentType !== 'string' || !isCount(ttlMs)) return undefined;
  return { key, value, contentType, ttlMs };
}
