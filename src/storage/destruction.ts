/**
 * Deletes the data of a removed replica. A crash may interrupt it at any point.
 *
 * 1. One log batch writes a tombstone, which retires the replica's id and all lower ones, and deletes the hard state,
 *    log start and replica record. This is the commit point: the group now has no log, even if entries remain.
 * 2. Log entries are deleted by key, in bounded batches. Each batch updates the tombstone's remaining range.
 * 3. Both state areas are cleared (`StagingArea.destroy`), which leaves the header of an empty state.
 *
 * A start that finds a tombstone without a log resumes the deletion.
 *
 * The tombstone and the empty state are permanent. Each has a record that sorts first in its group, so a seek to the
 * group's first record skips no deleted ones.
 */
import type { Scratch } from '../base/bytes.ts';
import type { LogIndex, ReplicaId } from '../core/raft/types.ts';
import type { PartitionId } from '../core/ports/ids.ts';
import type { DeadReplicas } from '../core/ports/storage.ts';
import { noReplica } from '../core/raft/types.ts';
import type { DatabaseBatch } from './database.ts';
import type { GroupLog } from './log/group-log.ts';
import { groupKey, indexKey, indexKeyBytes, RecordKind } from './format/keys.ts';
import { encodeTombstone, recordOverheadBytes, type TombstoneRecord } from './format/records.ts';
import { putRecord } from './format/sealing.ts';

/** Entries deleted per batch. Kept small so that other log writes are barely delayed. */
const entriesPerStepMax = 1024;

/** A write to the log database that does not come from a running replica. */
export interface DestructionWrite {
  /** Upper bound on its size in a batch. */
  readonly bytes: number;
  /** Returns the bytes added. */
  readonly encode: (batch: DatabaseBatch, scratch: Scratch) => number;
}

export interface DestructionOptions {
  readonly partition: PartitionId;
  readonly log: Pick<GroupLog, 'storedEntries'>;
  readonly staging: { destroy(): Promise<void> };
  /** Resolves once the write is durable. Rejects if the storage fails or is closing. */
  readonly push: (write: DestructionWrite) => Promise<void>;
}

export const noDeadReplicas: DeadReplicas = { through: noReplica, configuration: undefined, remains: false };

/** Runs all three steps. The caller must submit no further writes for the group. */
export async function destroy(
  options: DestructionOptions,
  dead: { readonly through: ReplicaId; readonly configuration: Uint8Array },
): Promise<void> {
  const { partition, push, log } = options;
  let left: TombstoneRecord | undefined;
  await push({
    bytes: recordOverheadBytes + dead.configuration.length + 3 * indexKeyBytes,
    encode: (batch, scratch) => {
      left = { ...dead, ...log.storedEntries() };
      for (const kind of [RecordKind.hardState, RecordKind.logStart, RecordKind.replica]) {
        batch.delete(groupKey(partition, kind));
      }
      return putRecord(batch, encodeTombstone(scratch, partition, left));
    },
  });
  if (left !== undefined) await resumeDestroy(options, left);
}

/** Runs steps 2 and 3. The tombstone must be durable. */
export async function resumeDestroy(options: DestructionOptions, dead: TombstoneRecord): Promise<void> {
  const { partition, push, staging } = options;
  for (let next: number = dead.firstIndex; next <= dead.lastIndex;) {
    const from = next;
    const end = Math.min(from + entriesPerStepMax, dead.lastIndex + 1);
    await push({
      bytes: recordOverheadBytes + dead.configuration.length + (end - from) * indexKeyBytes,
      encode: (batch, scratch) => {
        for (let index = from; index < end; index += 1) batch.delete(indexKey(partition, RecordKind.logEntry, index));
        return putRecord(batch, encodeTombstone(scratch, partition, { ...dead, firstIndex: end as LogIndex }));
      },
    });
    next = end;
  }
  await staging.destroy();
}
