import { assert } from '../base/assert.ts';
import type { Scratch } from '../base/bytes.ts';
import { noReplica, type LogIndex, type ReplicaId } from '../core/raft/types.ts';
import type { DeadReplicas, LogWrite, RemovedReplica } from '../core/ports/storage.ts';
import type { DatabaseBatch, Databases } from './database.ts';
import { destroy, resumeDestroy, type DestructionOptions } from './destruction.ts';
import { type EntriesInBatch, GroupLog } from './log/group-log.ts';
import { GroupState, type SharedState } from './state/group-state.ts';
import {
  encodeTombstone,
  encodeHardState,
  encodeLogStart,
  encodeReplica,
  type TombstoneRecord,
} from './format/records.ts';
import { emptyGroup, type StoredGroup } from './recovery.ts';
import { forcedRecoveryWrite, type GroupRecovery } from './forced-recovery.ts';
import { putRecord } from './format/sealing.ts';
import { StagingArea, type StagingQueue } from './snapshot/staging-area.ts';

export interface GroupOptions {
  readonly databases: Databases;
  readonly recovered: StoredGroup;
  readonly shared: SharedState;
  readonly inBatch: EntriesInBatch;
  /** Whether the log database already holds the group. */
  readonly initialized: boolean;
  readonly queue: StagingQueue;
  readonly onBackgroundFailure: (error: unknown) => void;
}

/** One group's storage: the records found at open, its log, its state and its snapshot staging area. */
export class Group {
  readonly recovered: StoredGroup;
  readonly log: GroupLog;
  readonly state: GroupState;
  readonly staging: StagingArea;
  #initialized: boolean;
  #replicaId: ReplicaId | undefined;
  #dead: DeadReplicas;

  constructor(options: GroupOptions) {
    const { databases, recovered, shared, initialized, onBackgroundFailure } = options;
    this.recovered = recovered;
    this.log = new GroupLog({ database: databases.log, inBatch: options.inBatch, ...recovered });
    this.state = new GroupState(databases.state, recovered, shared);
    this.staging = new StagingArea({
      database: databases.state,
      recovered,
      state: this.state,
      queue: options.queue,
      onSwept: () => shared.onBulkDelete?.(recovered.partition),
      onBackgroundFailure,
    });
    this.#initialized = initialized;
    this.#dead = recovered.dead;
  }

  /** Whether the log database holds the group, counting the batch that was encoded last. */
  get initialized(): boolean {
    return this.#initialized;
  }

  get dead(): DeadReplicas {
    return this.#dead;
  }

  /** Assigns the id of a new replica. Must precede the replica's first write. */
  create(replicaId: ReplicaId): void {
    assert(!this.#initialized, 'a replica is created only once');
    const { through, remains } = this.#dead;
    assert(replicaId > through && !remains, () => `replica ${replicaId} can't be created: ${through} is dead here`);
    this.#replicaId = replicaId;
  }

  /** Returns how many entries the write removes from the front of the log. */
  queued(write: LogWrite): number {
    const { compactThrough, partition } = write;
    if (compactThrough !== undefined) {
      const durable = this.state.durableAppliedIndex();
      const upTo = `the log up to ${compactThrough} is needed, as the state is durable up to ${durable}`;
      assert(compactThrough <= durable, () => `partition ${partition}: ${upTo}`);
    }
    return this.log.queued(write);
  }

  /** The caller must submit no further writes for the group. See `destruction.ts`. */
  async destroy({ replicaId, configuration }: RemovedReplica, push: DestructionOptions['push']): Promise<void> {
    assert(replicaId > this.#dead.through, () => `replica ${replicaId} was already removed`);
    this.#dead = { through: replicaId, configuration, remains: true };
    await destroy({ ...this.#destructible(), push }, { through: replicaId, configuration });
  }

  /** Queues a forced recovery, and returns the write to pass to `encodeForcedRecovery`. */
  queueForcedRecovery(recovery: GroupRecovery): LogWrite {
    if (!this.#initialized) this.create(recovery.replicaId);
    const write = forcedRecoveryWrite(recovery);
    this.log.queued(write);
    return write;
  }

  encodeForcedRecovery(recovery: GroupRecovery, write: LogWrite, batch: DatabaseBatch, scratch: Scratch): number {
    const { partition, replicaId, configuration } = recovery;
    const through = (replicaId - 1) as ReplicaId;
    assert(through > this.#dead.through && !this.#dead.remains, 'a removed replica cannot be recovered');
    const dead = { through, firstIndex: 1 as LogIndex, lastIndex: 0 as LogIndex, configuration };
    let bytes = this.encodeLogWrite(write, batch, scratch);
    bytes += putRecord(batch, encodeReplica(scratch, partition, replicaId));
    return bytes + putRecord(batch, encodeTombstone(scratch, partition, dead));
  }

  /** Resumes a deletion that the previous run did not finish. */
  async resumeDestroy(tombstone: TombstoneRecord, push: DestructionOptions['push']): Promise<void> {
    await resumeDestroy({ ...this.#destructible(), push }, tombstone);
  }

  /** The group as the next replica will find it. Call once the deletion has finished. */
  emptied(): StoredGroup {
    const { partition } = this.recovered;
    const dead = { ...this.#dead, remains: false };
    return { ...emptyGroup(partition), dead, area: this.state.area, hasStateHeader: this.state.hasHeader };
  }

  #destructible(): Omit<DestructionOptions, 'push'> {
    return { partition: this.recovered.partition, log: this.log, staging: this.staging };
  }

  /** Encodes in this order: install, truncate, append, hard state, compact. Returns the bytes added. */
  encodeLogWrite(write: LogWrite, batch: DatabaseBatch, scratch: Scratch): number {
    const { partition, hardState, compactThrough } = write;
    let bytes = this.#encodeInitialRecords(batch, scratch) + this.log.encode(write, batch, scratch);
    if (hardState !== undefined) bytes += putRecord(batch, encodeHardState(scratch, partition, hardState));
    if (compactThrough !== undefined) bytes += this.log.encodeCompaction(compactThrough, batch, scratch);
    return bytes;
  }

  /** A group's first batch writes its hard state and log start, so recovery can treat a missing one as data loss. */
  #encodeInitialRecords(batch: DatabaseBatch, scratch: Scratch): number {
    if (this.#initialized) return 0;
    assert(
      this.#replicaId !== undefined || this.#dead.through === noReplica,
      'the initial replica was removed from this node',
    );
    this.#initialized = true;
    const { partition, hardState, start } = this.recovered;
    let bytes = putRecord(batch, encodeHardState(scratch, partition, hardState));
    bytes += putRecord(batch, encodeLogStart(scratch, partition, start));
    if (this.#replicaId === undefined) return bytes;
    return bytes + putRecord(batch, encodeReplica(scratch, partition, this.#replicaId));
  }
}
