/** The peer calls with which a backup's coordinator takes and reads a cut. `cut.ts` explains the protocol. */
import * as v from 'valibot';
import type { BackupRecord } from '../../../api/backup/format.ts';
import type { Finish } from '../../../core/kv/commands/two-phase-codec.ts';
import { branches } from '../../../core/kv/intents.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import * as field from '../../../network/rpc/fields.ts';
import { defineNotification, defineRpc, type Infer } from '../../../network/rpc/schema.ts';
import { decodeAll, isCount } from '../../../base/shapes.ts';
import { isBytes } from '../../../network/rpc/shapes.ts';

const cutIdSchema = v.object({ cut: v.string() });
export type CutId = Infer<typeof cutIdSchema>;

const holdSchema = v.object({
  ...cutIdSchema.entries,
  /** The partitions that the receiver is believed to lead. */
  partitions: v.array(field.partitionId),
  /** Writes resume after this time, even if the cut is unfinished. */
  pauseMs: field.count,
});
export type HoldRequest = Infer<typeof holdSchema>;

/** A range of which each partition of a cut opens a view. */
const cutReaderSchema = v.object({
  id: field.hex32,
  owner: v.string(),
  from: field.bytes,
  to: v.nullable(field.bytes),
});
export type CutReader = Infer<typeof cutReaderSchema>;

/** The part of a position (`PartitionMark`) that only the partition's leader knows. */
const logMarkSchema = v.object({ index: field.count, fingerprint: field.count, logTime: field.count });
export type LogMark = Infer<typeof logMarkSchema>;

/** One partition in a cut. `keys` and `bytes` include expired, leased and moved keys. */
const partitionCutSchema = v.object({
  partition: field.partitionId,
  generation: field.count,
  /** Includes the partition's revision base. */
  index: field.count,
  keys: field.count,
  bytes: field.count,
  /** The partitions that were split from it. Absent if there are none. */
  children: v.optional(v.array(field.partitionId)),
  mark: logMarkSchema,
});
export type PartitionCut = Infer<typeof partitionCutSchema>;

/**
 * - `busy`: the node has too many cuts open.
 * - `contended`: another cut is holding a partition, or readers have used up their share of pauses.
 * - `not_leader`: the node does not lead a partition, or could not confirm that it does.
 * - `slow`: a partition had not applied its log when the pause ended.
 * - `changed`: a partition committed an entry between the rounds.
 * - `restoring`: a partition is closed for a restore.
 * - `gone`: the node does not have the cut, because it has restarted, is stopping or has given the cut up.
 */
const reasons = ['busy', 'contended', 'not_leader', 'slow', 'changed', 'restoring', 'gone'] as const;

const failureSchema = v.object({ type: v.literal('failed'), reason: v.picklist(reasons) });
export type SourceFailure = Infer<typeof failureSchema>;

/** A share of a transaction that its home had committed at the cut. */
export interface CommittedShare extends Finish {
  readonly partition: PartitionId;
}

/** The coordinator passes each share on to the leader of its partition. */
const shareSchema = field.asSent<CommittedShare>(
  v.object({
    step: v.literal('finish'),
    partition: field.partitionId,
    id: v.object({ home: field.partitionId, revision: field.count, serial: v.optional(field.count) }),
    revision: field.count,
    branch: v.picklist(branches),
  }),
);

const holdResponseSchema = v.variant('type', [
  v.object({ type: v.literal('held'), shares: v.array(shareSchema) }),
  failureSchema,
]);
export type HoldResponse = Infer<typeof holdResponseSchema>;

const confirmSchema = v.object({
  ...cutIdSchema.entries,
  /** Only the shares of the receiver's partitions. */
  shares: v.array(shareSchema),
});
export type ConfirmCutRequest = Infer<typeof confirmSchema>;

const confirmResponseSchema = v.variant('type', [
  v.object({ type: v.literal('confirmed'), partitions: v.array(partitionCutSchema) }),
  failureSchema,
]);
export type ConfirmResponse = Infer<typeof confirmResponseSchema>;

/** Asks for the keys that changed since an earlier cut, which the receiver keeps until the cut is released. */
const changesSchema = v.object({
  ...cutIdSchema.entries,
  /** Only the receiver's partitions. */
  since: v.array(v.object({ partition: field.partitionId, ...logMarkSchema.entries })),
});
export type BackupChangesRequest = Infer<typeof changesSchema>;

const changeCountSchema = v.object({ partition: field.partitionId, keys: field.count });
export type ChangeCount = Infer<typeof changeCountSchema>;

/**
 * - `compacted`: the log does not reach back far enough.
 * - `diverged`: the log does not have the entry that the earlier cut showed.
 * - `time_stepped_back`: log time is earlier than it was at that cut.
 * - `too_many`: the keys exceed `backupLimits.changedKeyBytesMax`.
 */
const unknownCauses = ['compacted', 'diverged', 'time_stepped_back', 'too_many'] as const;

const unknownSchema = v.object({ type: v.literal('unknown'), cause: v.picklist(unknownCauses) });
export type ChangesUnknown = Infer<typeof unknownSchema>;

const changesResponseSchema = v.variant('type', [
  v.object({ type: v.literal('changes'), counts: v.array(changeCountSchema) }),
  v.object({ ...unknownSchema.entries, partition: field.partitionId }),
  failureSchema,
]);
export type BackupChangesResponse = Infer<typeof changesResponseSchema>;

/** Reading keeps no position, so a request may be repeated. */
const pageRequestSchema = v.object({
  ...cutIdSchema.entries,
  partition: field.partitionId,
  /** Empty, or the `next` of a page. */
  from: field.bytes,
  /** Reads only the keys that a `ChangesRequest` has found. */
  changes: field.mark,
});
export type BackupPageRequest = Infer<typeof pageRequestSchema>;

export interface BackupPageLimits {
  readonly limit: number;
  readonly bytesMax: number;
}

const pageSchema = v.object({
  type: v.literal('page'),
  /** Every key of a backup passes through here, so the rows have a faster decoder than a schema. */
  records: field.decodedBy((rows) => decodeAll(rows, decodeRecord)),
  /** The keys in the page's range that were omitted. */
  expired: field.count,
  leased: field.count,
  /** Where the next page starts, or null after the last one. */
  next: v.nullable(field.bytes),
});
export type BackupPage = Infer<typeof pageSchema>;

export function failed(reason: SourceFailure['reason']): SourceFailure {
  return { type: 'failed', reason };
}

export function deletion(key: Uint8Array): BackupRecord {
  return { key, value: key.subarray(0, 0), contentType: '', ttlMs: 0, deleted: true };
}

const shutdownReply = (): SourceFailure => failed('gone');

export const holdRpc = defineRpc({
  name: 'backup.hold',
  request: holdSchema,
  response: holdResponseSchema,
  shutdownReply,
});

/** Begins a cut for readers (`../snapshots/shared-cuts.ts`). It has a name of its own, which a node of 0.9 refuses. */
export const readersHoldRpc = defineRpc({
  name: 'view.hold',
  request: v.object({ ...holdSchema.entries, readers: v.array(cutReaderSchema) }),
  response: holdResponseSchema,
  shutdownReply,
});

export const confirmRpc = defineRpc({
  name: 'backup.confirm',
  request: confirmSchema,
  response: confirmResponseSchema,
  shutdownReply,
});

export const changesRpc = defineRpc({
  name: 'backup.changes',
  request: changesSchema,
  response: changesResponseSchema,
  shutdownReply,
});

/** On the wire a record is an array, which saves its field names. That of a deleted key has only the key. */
export const pageRpc = defineRpc({
  name: 'backup.page',
  request: pageRequestSchema,
  response: v.variant('type', [pageSchema, failureSchema]),
  encodeResponse: (page) => (page.type === 'page' ? { ...page, records: page.records.map(encodeRecord) } : page),
  shutdownReply,
});

/** Keeps a cut open while the coordinator reads from other nodes or waits for its client. */
export const renewRpc = defineNotification('backup.renew', cutIdSchema);

export const releaseRpc = defineNotification('backup.release', cutIdSchema);

/** Tells every member when a backup succeeded, for their metrics. `at` is wall time in ms. */
export const succeededRpc = defineNotification('backup.succeeded', v.object({ at: field.count }));

/** Likewise for the time of the newest point that a continuous backup has stored. */
export const storedRpc = defineNotification('backup.stored', v.object({ at: field.count }));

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
