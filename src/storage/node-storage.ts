import { assert } from '../base/assert.ts';
import { IntMap } from '../base/lists.ts';
import type { StorageMeter } from '../core/ports/meters.ts';
import type { StorageConfig } from '../config/config.ts';
import type { ExpiringKey, MachineState, RememberedAt, StateReader, StateWrite } from '../core/kv/types.ts';
import { noReplica, type LogIndex, type LogReader, type ReplicaId } from '../core/raft/types.ts';
import type { Clock } from '../base/clock.ts';
import type { PartitionId } from '../core/ports/ids.ts';
import type {
  DeadReplicas,
  LogWrite,
  RecoveredGroup,
  RemovedReplica,
  StagedPrefix,
  StateSnapshot,
  StateBarrier,
  StateView,
  StoredConfiguration,
  LeaseRows,
  LeaseTableName,
  RowPage,
  RowRange,
  TimePosition,
  TimeRange,
  ValuePage,
  ValueRange,
} from '../core/ports/storage.ts';
import { BatchSequence, recoverSequence, type RecoveredSequence } from './batch-sequence.ts';
import { CommitQueue, type Queued } from './commit-queue.ts';
import { StorageCorruption } from './corruption.ts';
import type { Databases, DatabaseName } from './database.ts';
import { noDeadReplicas, type DestructionWrite } from './destruction.ts';
import { Group } from './group.ts';
import { EntriesInBatch } from './log/group-log.ts';
import { CountsBudget } from './state/counts-budget.ts';
import type { SharedState } from './state/group-state.ts';
import { HeaderCache } from './state/header-cache.ts';
import { HeaderCacheWarmer } from './state/header-cache-warmer.ts';
import type { HighWaterMark, Mark } from './high-water.ts';
import { KeyIndexBudget } from './state/key-index.ts';
import type { HashSecret } from './state/keyed-hash.ts';
import { indexKeyBytes, nodePartition } from './format/keys.ts';
import { emptyGroup, recoverGroups, type StoredGroup } from './recovery.ts';
import { recordOverheadBytes } from './format/records.ts';
import type { OfflineStorage, GroupRecovery } from './forced-recovery.ts';
import type { StagingWrite } from './snapshot/staging-area.ts';
import { StateHeaders, type StoredStateHeaders } from './state/state-headers.ts';
import { StateQueue } from './state/state-queue.ts';
import { OpenSnapshots } from './snapshot/open-snapshots.ts';
import { StateBarriers } from './state/state-barriers.ts';
import { StatePrefetcher, type PrefetchOptions } from './state/prefetcher.ts';
import { ValueCache } from './state/value-cache.ts';

export interface NodeStorageOptions {
  readonly databases: Databases;
  readonly highWater: HighWaterMark;
  readonly config: StorageConfig;
  /** The node's start counter. */
  readonly incarnation: number;
  readonly after: Clock['after'];
  /** How long a snapshot that the previous run was receiving can be resumed. Default: it is deleted at once. */
  readonly snapshotResumeMs?: number | undefined;
  /**
   * Runs its callback after the replicas that were just notified of a durable log batch have run, so that their new
   * writes join the next batch. If omitted, the next batch starts immediately.
   */
  readonly afterTurn?: ((callback: () => void) => void) | undefined;
  /** The secret of the header cache's hash. Random in production; the fixed default keeps tests deterministic. */
  readonly hashSecret?: HashSecret;
  /** Called once, if a batch cannot be made durable. The node must stop, because its memory is ahead of its disk. */
  readonly onFailure: (error: unknown) => void;
  /** Called after each fsync, before any durability callback. For power failure tests. */
  readonly onSynced?: (database: DatabaseName) => void;
  /** Called when a database has deleted much of a partition, so that it can return the space. */
  readonly onBulkDelete?: (database: DatabaseName, partition: PartitionId) => void;
  readonly meter?: StorageMeter | undefined;
  /** Without it, nothing is prefetched. */
  readonly prefetch?: PrefetchOptions | undefined;
}

type QueuedLogWrite =
  | (Queued & {
      readonly type: 'append';
      readonly group: Group;
      readonly write: LogWrite;
      readonly onDurable: () => void;
    })
  | (Queued & { readonly type: 'destruction'; readonly write: DestructionWrite; readonly onDurable: () => void });

interface RecoveredStorage {
  readonly logSequence: RecoveredSequence;
  readonly stateSequence: RecoveredSequence;
  readonly stateHeaders: StoredStateHeaders;
  readonly groups: readonly StoredGroup[];
}

/**
 * Group commit for all Raft groups of a node. The log database and the state database each have one queue and at most
 * one synced batch in flight.
 *
 * Safety: the state is never durable ahead of its log, or a crash would leave an applied index past the end of the log.
 * This needs enforcing because a leader can apply an entry that only its followers have made durable. A replica submits
 * an entry before it stages the entry's changes, both get ordinals from one counter, and a state batch takes only
 * ordinals below that of the oldest log write that is not durable yet.
 *
 * The state may lag, because a restart reapplies the log. Responses wait only for log writes, so only those advance the
 * high-water mark.
 *
 * The same rule makes a snapshot install atomic across both databases. The log batch is the commit point, and the state
 * batch that switches areas follows it. After a crash between the two, `recovery.ts` completes the switch.
 */
export class NodeStorage implements OfflineStorage {
  readonly prefetcher: StatePrefetcher;
  readonly headers: HeaderCache;
  readonly #options: NodeStorageOptions;
  readonly #log: CommitQueue<QueuedLogWrite>;
  readonly #state: StateQueue;
  readonly #shared: SharedState;
  readonly #inBatch = new EntriesInBatch();
  readonly #cacheWarmer: HeaderCacheWarmer;
  readonly #groups = new IntMap<Group>();
  readonly #snapshots: OpenSnapshots;
  readonly #barriers: StateBarriers;
  readonly #reads = new Set<Promise<void>>();
  /** Replica deletions in progress, and the callbacks that reject their log writes if the storage fails. */
  readonly #destructions = new Set<Promise<void>>();
  readonly #destructionFailed = new Set<(error: unknown) => void>();
  #ordinal = 0;
  #failed = false;
  /** True while durability callbacks run. The writes they queue share the next batch. */
  #runningCallbacks = false;
  /** Set by `close`, and called once the queues are idle. */
  #closing: (() => void) | undefined;

  constructor(options: NodeStorageOptions, recovered: RecoveredStorage) {
    const { config, databases, incarnation, meter } = options;
    this.#options = options;
    this.prefetcher = new StatePrefetcher(options.prefetch, (id, read) =>
      this.#groups.get(id)?.state.uncachedKey(read),
    );
    const onFailure = (error: unknown): void => this.#fail(error);
    this.headers = new HeaderCache(config.headerCacheBytes, options.hashSecret ?? [1, 2]);
    this.#cacheWarmer = new HeaderCacheWarmer({
      headers: this.headers,
      allKeys: () => this.#groups.values().flatMap(({ dead, state }) => (dead.remains ? [] : state.keys)),
      pauseMs: config.headerReadPauseMs,
      after: options.after,
      onFailure,
    });
    this.#shared = {
      prefetcher: this.prefetcher,
      headers: this.headers,
      upkeep: this.#cacheWarmer,
      values: new ValueCache(config.valueCacheBytes),
      // Together, a quarter of the value cache.
      keys: new KeyIndexBudget((config.valueCacheBytes * 7) / 32),
      counts: new CountsBudget(config.valueCacheBytes / 32),
      stateHeaders: new StateHeaders(recovered.stateHeaders),
      onBulkDelete: (partition) => options.onBulkDelete?.('state', partition),
    };
    const { batchBytesMax } = config;
    this.#log = new CommitQueue({
      database: databases.log,
      sequence: new BatchSequence({ config, incarnation, recovered: recovered.logSequence }),
      batchBytesMax,
      encode: (items, batch, scratch) => {
        this.#inBatch.clear();
        const encode = (item: QueuedLogWrite): number =>
          item.type === 'append'
            ? item.group.encodeLogWrite(item.write, batch, scratch)
            : item.write.encode(batch, scratch);
        return items.reduce((bytes, item) => bytes + encode(item), 0);
      },
      onDurable: (items, mark) => this.#logDurable(items, mark),
      onFailure,
      onBatch: meter && ((batch) => meter.batchBegun('log', batch)),
    });
    this.#snapshots = new OpenSnapshots(databases.state, (error) => this.#onCorruption(error));
    this.#barriers = new StateBarriers((partition) => this.#snapshots.openReading(partition));
    this.#state = new StateQueue({
      database: databases.state,
      sequence: new BatchSequence({ config, incarnation, recovered: recovered.stateSequence }),
      config,
      stateHeaders: this.#shared.stateHeaders,
      after: options.after,
      barriers: this.#barriers,
      onDue: () => this.flush(),
      onSynced: () => this.#tryStep(() => this.#synced('state')),
      onSettled: () => {
        this.flush();
        this.#resolveIfIdle();
      },
      onFailure,
      onBatch: meter && ((batch) => meter.batchBegun('state', batch)),
    });
    const { snapshotResumeMs = 0 } = options;
    const deferSweep = snapshotResumeMs > 0 ? (sweep: () => void) => options.after(snapshotResumeMs, sweep) : undefined;
    for (const stored of recovered.groups) {
      const group = this.#open(stored, hasLog(stored));
      this.#groups.set(stored.partition, group);
      if (stored.tombstone === undefined) {
        group.staging.recover(stored, deferSweep);
        if (group.state.hasHeader) this.#cacheWarmer.add(group.state.keys);
      } else
        this.#untilDestroyed(group, group.resumeDestroy(stored.tombstone, this.#pushDestruction)).catch(
          () => undefined,
        );
    }
  }

  partitions(): readonly PartitionId[] {
    return this.#groups.values().map(({ recovered }) => recovered.partition);
  }

  createGroup(partition: PartitionId, replicaId: ReplicaId): void {
    const group = this.#group(partition);
    group.create(replicaId);
    // The caches do not know that the state of a removed replica is empty.
    if (group.state.hasHeader) this.#cacheWarmer.add(group.state.keys);
  }

  dead(partition: PartitionId): DeadReplicas {
    return this.#groups.get(partition)?.dead ?? noDeadReplicas;
  }

  destroyGroup(partition: PartitionId, removed: RemovedReplica): Promise<void> {
    const group = this.#group(partition);
    this.#barriers.release(partition);
    return this.#untilDestroyed(group, group.destroy(removed, this.#pushDestruction));
  }

  async forceRecovery(groups: readonly GroupRecovery[]): Promise<void> {
    const planned = groups.map((recovery) => {
      const group = this.#group(recovery.partition);
      return { recovery, group, write: group.queueForcedRecovery(recovery) };
    });
    // A single queue item is never split across batches, whatever its size, so all groups change atomically.
    await this.#pushDestruction({
      bytes: planned.reduce((sum, { write, recovery }) => sum + 2 * bytesOf(write) + recovery.configuration.length, 0),
      encode: (batch, scratch) =>
        planned.reduce(
          (bytes, { recovery, group, write }) => bytes + group.encodeForcedRecovery(recovery, write, batch, scratch),
          0,
        ),
    });
  }

  group(partition: PartitionId): RecoveredGroup {
    return this.#group(partition).recovered;
  }

  log(partition: PartitionId): LogReader {
    return this.#group(partition).log;
  }

  state(partition: PartitionId): StateReader {
    return this.#group(partition).state;
  }

  keptChanges(partition: PartitionId, index: LogIndex): Uint8Array | undefined {
    return this.#group(partition).state.kept(index);
  }

  expiringKeys(partition: PartitionId, range: TimeRange): Promise<readonly ExpiringKey[]> {
    return this.#trackRead(this.#group(partition).state.expiringKeys(range));
  }

  values(partition: PartitionId, range: ValueRange): Promise<ValuePage> {
    return this.#trackRead(this.#group(partition).state.values(range));
  }

  rememberedResults(partition: PartitionId, range: TimeRange): Promise<readonly RememberedAt[]> {
    return this.#trackRead(this.#group(partition).state.rememberedResults(range));
  }

  leaseIndex(partition: PartitionId, table: LeaseTableName, range: TimeRange): Promise<readonly TimePosition[]> {
    return this.#trackRead(this.#group(partition).state.leaseIndex(table, range));
  }

  leaseRows<Name extends LeaseTableName>(
    partition: PartitionId,
    table: Name,
    range: RowRange,
  ): Promise<RowPage<LeaseRows[Name]>> {
    return this.#trackRead(this.#group(partition).state.leaseRows(table, range));
  }

  /** Tracks a read so that `close` waits for it, and reports the corruption that it finds. */
  #trackRead<T>(read: Promise<T>): Promise<T> {
    const ended = read.then(
      () => undefined,
      (error: unknown) => {
        if (error instanceof StorageCorruption) this.#onCorruption(error);
      },
    );
    this.#reads.add(ended);
    void ended.then(() => this.#reads.delete(ended));
    return read;
  }

  appendLog(write: LogWrite, onDurable: () => void): void {
    if (this.#failed || this.#closing) return;
    const group = this.#group(write.partition);
    const bytes = bytesOf(write) + indexKeyBytes * group.queued(write);
    this.#log.push({ type: 'append', group, ordinal: this.#nextOrdinal(), bytes, write, onDurable });
    // The area switch gets a later ordinal than the log write, so it cannot become durable first.
    if (write.install === undefined) return;
    this.#barriers.release(write.partition);
    group.staging.install(write.install);
    this.#cacheWarmer.add(group.state.keys);
  }

  stageState(
    partition: PartitionId,
    writes: readonly StateWrite[],
    machineState: MachineState,
    configuration?: StoredConfiguration,
    kept?: Uint8Array,
  ): void {
    if (this.#failed || this.#closing) return;
    const group = this.#group(partition);
    const ordinal = this.#nextOrdinal();
    const logStart = group.state.keepsChanges ? group.log.firstIndex() : undefined;
    const change = group.state.stage(ordinal, writes, machineState, { configuration, kept, logStart });
    this.#state.push(group.state, change, change.bytes);
    this.#barriers.staged(partition, machineState.appliedIndex, ordinal);
  }

  durableAppliedIndex(partition: PartitionId): LogIndex {
    return this.#group(partition).state.durableAppliedIndex();
  }

  reclaimLog(partition: PartitionId): void {
    this.#options.onBulkDelete?.('log', partition);
  }

  openSnapshot(partition: PartitionId): StateSnapshot {
    return this.#snapshots.open(partition);
  }

  openView(partition: PartitionId): StateView {
    return this.#snapshots.openView(this.#group(partition).state.staged());
  }

  openBarrier(partition: PartitionId, index: LogIndex): StateBarrier | undefined {
    if (this.#failed || this.#closing) return undefined;
    const barrier = this.#barriers.set(partition, index, this.#group(partition).state);
    this.flush();
    return barrier;
  }

  beginSnapshot(partition: PartitionId, onProgress?: () => void): Promise<void> {
    const group = this.#group(partition);
    // Recovery treats a state without a log as data loss, so the group's first log write must come first.
    if (!group.initialized) {
      this.appendLog({ partition, hardState: undefined, truncateFrom: undefined, entries: [] }, () => undefined);
    }
    return group.staging.begin(onProgress);
  }

  resumeSnapshot(partition: PartitionId, onProgress?: () => void): Promise<StagedPrefix | undefined> {
    return this.#group(partition).staging.resume(onProgress);
  }

  stageSnapshotChunk(partition: PartitionId, records: Buffer): Promise<void> {
    return this.#group(partition).staging.stage(records);
  }

  completeSnapshot(
    partition: PartitionId,
    machineState: MachineState,
    configuration: StoredConfiguration | undefined,
    total?: number,
  ): Promise<void> {
    return this.#group(partition).staging.complete(machineState, configuration, total);
  }

  flush(): void {
    if (this.#failed || this.#runningCallbacks) return;
    this.#log.start();
    this.#state.flush(this.#log.oldestOrdinal(), this.#closing !== undefined);
  }

  pendingBytes(): number {
    return this.#log.pendingBytes() + this.#state.pendingBytes();
  }

  stagedBytes(): number {
    return this.#state.pendingBytes();
  }

  /** Fails the storage for a cause that was found outside it. No further batch is written or acknowledged. */
  fail(error: unknown): void {
    this.#fail(error);
  }

  async close(): Promise<void> {
    assert(this.#closing === undefined, 'storage is closed once');
    const idle = new Promise<void>((resolve) => {
      this.#closing = resolve;
    });
    this.#barriers.failed(closed());
    const warmerStopped = this.#cacheWarmer.stop();
    this.flush();
    this.#resolveIfIdle();
    await idle;
    this.#state.stop();
    await Promise.allSettled(this.#destructions);
    for (const group of this.#groups.values()) await group.staging.settled();
    await this.#snapshots.close();
    await Promise.all([warmerStopped, ...this.#reads]);
    await Promise.all([this.#options.databases.log.close(), this.#options.databases.state.close()]);
    this.#options.highWater.close();
  }

  #logDurable(items: readonly QueuedLogWrite[], mark: Mark): void {
    if (!this.#tryStep(() => this.#synced('log', mark))) return;
    for (const item of items) if (item.type === 'append') item.group.log.durable(item.write);
    this.#runningCallbacks = true;
    for (const { onDurable } of items) onDurable();
    this.#runningCallbacks = false;
    this.#flushAfterTurn();
    this.#resolveIfIdle();
  }

  /** A replica's turn usually ends with a flush, but a batch may not have woken any replica. */
  #flushAfterTurn(): void {
    const { afterTurn } = this.#options;
    if (afterTurn === undefined || this.#closing) this.flush();
    else afterTurn(() => this.flush());
  }

  #synced(database: DatabaseName, mark?: Mark): void {
    this.#options.onSynced?.(database);
    if (mark !== undefined) this.#options.highWater.write(mark);
  }

  /** Runs `step` unless the storage has failed. Returns whether it succeeded; if not, acknowledge nothing. */
  #tryStep(step: () => void): boolean {
    if (!this.#failed) {
      try {
        step();
        return true;
      } catch (error) {
        this.#fail(error);
      }
    }
    this.#resolveIfIdle();
    return false;
  }

  /** Never retries: the disk's content is now unknown, and LevelDB may acknowledge later writes and lose them. */
  #fail(error: unknown): void {
    if (!this.#failed) {
      this.#failed = true;
      this.#options.onFailure(error);
      this.#state.failed(error);
      this.#barriers.failed(error);
      for (const reject of this.#destructionFailed) reject(error);
    }
    this.#resolveIfIdle();
  }

  /** Corruption within one partition may cost only that replica, so the reader decides how to handle it. */
  #onCorruption(error: StorageCorruption): void {
    if (error.partition === undefined) this.#fail(error);
  }

  /** After a failure the queues never drain, but a batch in flight must still end before its database closes. */
  #resolveIfIdle(): void {
    const idle = this.#failed
      ? !this.#log.hasBatchInFlight() && !this.#state.hasBatchInFlight()
      : this.#log.isEmpty() && this.#state.isEmpty();
    if (idle) this.#closing?.();
  }

  #stage(write: StagingWrite): Promise<void> {
    if (this.#failed || this.#closing) return Promise.reject(closed());
    const durable = this.#state.pushStaging(this.#nextOrdinal(), write);
    this.flush();
    return durable;
  }

  /** Frees the group for a new replica once `work` is done. An error in `work` fails the storage. */
  async #untilDestroyed(group: Group, work: Promise<void>): Promise<void> {
    this.#destructions.add(work);
    try {
      await work;
    } catch (error) {
      if (!this.#closing) this.#fail(error);
      throw error;
    } finally {
      this.#destructions.delete(work);
    }
    const emptied = group.emptied();
    this.reclaimLog(emptied.partition);
    this.#groups.set(emptied.partition, this.#open(emptied, false));
  }

  readonly #pushDestruction = (write: DestructionWrite): Promise<void> => {
    if (this.#failed || this.#closing) return Promise.reject(closed());
    return new Promise((resolve, reject) => {
      this.#destructionFailed.add(reject);
      const onDurable = (): void => {
        this.#destructionFailed.delete(reject);
        resolve();
      };
      this.#log.push({ type: 'destruction', ordinal: this.#nextOrdinal(), bytes: write.bytes, write, onDurable });
      this.flush();
    });
  };

  #nextOrdinal(): number {
    this.#ordinal += 1;
    return this.#ordinal;
  }

  #group(partition: PartitionId): Group {
    const known = this.#groups.get(partition);
    if (known !== undefined) return known;
    assert(partition >= 0 && partition < nodePartition, () => `${partition} is no partition`);
    const group = this.#open(emptyGroup(partition), false);
    this.#groups.set(partition, group);
    return group;
  }

  #open(recovered: StoredGroup, initialized: boolean): Group {
    return new Group({
      databases: this.#options.databases,
      recovered,
      shared: this.#shared,
      inBatch: this.#inBatch,
      initialized,
      queue: { push: (write) => this.#stage(write) },
      onBackgroundFailure: (error) => {
        if (!this.#closing) this.#fail(error);
      },
    });
  }
}

/** Upper bound on the bytes that a write puts. */
function bytesOf({ entries }: LogWrite): number {
  return entries.reduce((bytes, { body }) => bytes + recordOverheadBytes + body.length, 2 * recordOverheadBytes);
}

function hasLog({ replicaId, dead }: StoredGroup): boolean {
  return dead.through === noReplica || replicaId !== undefined;
}

function closed(): Error {
  return new Error('the storage is closing and accepts no more writes');
}

/** Verifies the stored data and opens it for writing. If it throws a StorageCorruption, the caller closes the databases. */
export async function openNodeStorage(options: NodeStorageOptions): Promise<NodeStorage> {
  const { databases, highWater, incarnation } = options;
  const logSequence = await recoverSequence(databases, 'log', incarnation, highWater.read());
  const stateSequence = await recoverSequence(databases, 'state', incarnation);
  return new NodeStorage(options, { logSequence, stateSequence, ...(await recoverGroups(databases)) });
}
