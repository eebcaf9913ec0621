/**
 * The storage of all Raft groups of a node. It opens, reads and removes the groups, and owns the caches that they share.
 * Every write goes through `group-commit.ts`, which decides when it is durable.
 */
import { assert } from '../base/assert.ts';
import { IntMap } from '../base/lists.ts';
import type { ExpiringKey, MachineState, RememberedAt, StateReader, StateWrite } from '../core/kv/types.ts';
import { noReplica, type LogIndex, type LogReader, type ReplicaId } from '../core/raft/types.ts';
import type { PartitionId } from '../core/ports/ids.ts';
import type {
  DeadReplicas,
  LogWrite,
  RangeView,
  RangeViewOptions,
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
import { recoverSequence, type RecoveredSequence } from './batch-sequence.ts';
import { StorageCorruption } from './corruption.ts';
import type { DatabaseName } from './database.ts';
import { noDeadReplicas } from './destruction.ts';
import { Group } from './group.ts';
import { EntriesInBatch } from './log/group-log.ts';
import { CountsBudget } from './state/counts-budget.ts';
import type { SharedState } from './state/group-state.ts';
import { HeaderCache } from './state/header-cache.ts';
import { HeaderCacheWarmer } from './state/header-cache-warmer.ts';
import { afterAllNames, KeyIndexBudget } from './state/key-index.ts';
import type { ViewedState } from './state/range-views.ts';
import type { HashSecret } from './state/keyed-hash.ts';
import { areaEnd, areaKey, nodePartition } from './format/keys.ts';
import { emptyGroup, recoverGroups, type StoredGroup } from './recovery.ts';
import type { OfflineStorage, GroupRecovery } from './forced-recovery.ts';
import { StateHeaders, type StoredStateHeaders } from './state/state-headers.ts';
import { OpenSnapshots } from './snapshot/open-snapshots.ts';
import { StateBarriers } from './state/state-barriers.ts';
import { StatePrefetcher, type PrefetchOptions } from './state/prefetcher.ts';
import { ValueCache } from './state/value-cache.ts';
import { bytesOf, GroupCommit, type GroupCommitOptions } from './group-commit.ts';

export interface NodeStorageOptions extends GroupCommitOptions {
  /** How long a snapshot that the previous run was receiving can be resumed. Default: it is deleted at once. */
  readonly snapshotResumeMs?: number | undefined;
  /** The secret of the header cache's hash. Random in production; the fixed default keeps tests deterministic. */
  readonly hashSecret?: HashSecret;
  /** Called when a database has deleted much of a partition, so that it can return the space. */
  readonly onBulkDelete?: (database: DatabaseName, partition: PartitionId) => void;
  /** Without it, nothing is prefetched. */
  readonly prefetch?: PrefetchOptions | undefined;
}

interface RecoveredStorage {
  readonly logSequence: RecoveredSequence;
  readonly stateSequence: RecoveredSequence;
  readonly stateHeaders: StoredStateHeaders;
  readonly groups: readonly StoredGroup[];
}

export class NodeStorage implements OfflineStorage {
  readonly prefetcher: StatePrefetcher;
  readonly headers: HeaderCache;
  readonly #options: NodeStorageOptions;
  readonly #commit: GroupCommit;
  readonly #shared: SharedState;
  readonly #inBatch = new EntriesInBatch();
  readonly #cacheWarmer: HeaderCacheWarmer;
  readonly #groups = new IntMap<Group>();
  readonly #snapshots: OpenSnapshots;
  readonly #barriers: StateBarriers;
  readonly #reads = new Set<Promise<void>>();
  /** Replica deletions in progress. */
  readonly #destructions = new Set<Promise<void>>();

  constructor(options: NodeStorageOptions, recovered: RecoveredStorage) {
    const { config, databases } = options;
    this.#options = options;
    this.prefetcher = new StatePrefetcher(options.prefetch, (id, read) =>
      this.#groups.get(id)?.state.uncachedKey(read),
    );
    const onFailure = (error: unknown): void => this.#commit.fail(error);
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
    this.#snapshots = new OpenSnapshots(databases.state, options.after, (error) => this.#onCorruption(error));
    this.#barriers = new StateBarriers((partition) => this.#snapshots.openReading(partition));
    this.#commit = new GroupCommit(options, {
      logSequence: recovered.logSequence,
      stateSequence: recovered.stateSequence,
      stateHeaders: this.#shared.stateHeaders,
      barriers: this.#barriers,
      inBatch: this.#inBatch,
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
        this.#untilDestroyed(group, group.resumeDestroy(stored.tombstone, this.#commit.pushDestruction)).catch(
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
    return this.#untilDestroyed(group, group.destroy(removed, this.#commit.pushDestruction));
  }

  async forceRecovery(groups: readonly GroupRecovery[]): Promise<void> {
    const planned = groups.map((recovery) => {
      const group = this.#group(recovery.partition);
      return { recovery, group, write: group.queueForcedRecovery(recovery) };
    });
    // A single queue item is never split across batches, whatever its size, so all groups change atomically.
    await this.#commit.pushDestruction({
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
    if (!this.#commit.acceptsWrites) return;
    const group = this.#group(write.partition);
    this.#commit.appendLog(group, write, onDurable);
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
    if (!this.#commit.acceptsWrites) return;
    this.#commit.stageState(this.#group(partition), writes, machineState, configuration, kept);
  }

  durableAppliedIndex(partition: PartitionId): LogIndex {
    return this.#group(partition).state.durableAppliedIndex();
  }

  async tableBytes(partition: PartitionId): Promise<number> {
    const { area } = this.#group(partition).state;
    const from = areaKey(partition, area, Buffer.alloc(0));
    return this.#trackRead(this.#options.databases.state.approximateBytes(from, areaEnd(partition, area)));
  }

  reclaimLog(partition: PartitionId): void {
    this.#options.onBulkDelete?.('log', partition);
  }

  openSnapshot(partition: PartitionId): StateSnapshot {
    return this.#snapshots.open(partition);
  }

  openView(partition: PartitionId): StateView {
    return this.#snapshots.openView(this.#group(partition).state.staged({ from: '', to: afterAllNames }));
  }

  openRangeView(partition: PartitionId, options: RangeViewOptions): RangeView {
    const { state } = this.#group(partition);
    const viewed: ViewedState = {
      appliedIndex: () => state.appliedIndex,
      values: (range) => this.#trackRead(state.values(range)),
      lookUp: (key) => state.lookUp(key),
      spans: () => state.keys.spans,
      pin: (bounds) => this.#snapshots.pinRangeView(state.staged(bounds)),
    };
    return state.views.open(viewed, options);
  }

  /** Resolves when no range view retains the data that has been deleted so far. */
  rangeViewsClosed(): Promise<void> {
    return this.#snapshots.rangeViewsClosed();
  }

  openBarrier(partition: PartitionId, index: LogIndex): StateBarrier | undefined {
    if (!this.#commit.acceptsWrites) return undefined;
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
    this.#commit.flush();
  }

  pendingBytes(): number {
    return this.#commit.pendingBytes();
  }

  stagedBytes(): number {
    return this.#commit.stagedBytes();
  }

  /** Fails the storage for a cause that was found outside it. No further batch is written or acknowledged. */
  fail(error: unknown): void {
    this.#commit.fail(error);
  }

  async close(): Promise<void> {
    const warmerStopped = this.#cacheWarmer.stop();
    await this.#commit.close();
    await Promise.allSettled(this.#destructions);
    for (const group of this.#groups.values()) await group.staging.settled();
    await this.#snapshots.close();
    await Promise.all([warmerStopped, ...this.#reads]);
    await Promise.all([this.#options.databases.log.close(), this.#options.databases.state.close()]);
    this.#options.highWater.close();
  }

  /** Corruption within one partition may cost only that replica, so the reader decides how to handle it. */
  #onCorruption(error: StorageCorruption): void {
    if (error.partition === undefined) this.#commit.fail(error);
  }

  /** Frees the group for a new replica once `work` is done. An error in `work` fails the storage. */
  async #untilDestroyed(group: Group, work: Promise<void>): Promise<void> {
    this.#destructions.add(work);
    try {
      await work;
    } catch (error) {
      if (!this.#commit.isClosing) this.#commit.fail(error);
      throw error;
    } finally {
      this.#destructions.delete(work);
    }
    const emptied = group.emptied();
    this.reclaimLog(emptied.partition);
    this.#groups.set(emptied.partition, this.#open(emptied, false));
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
      queue: { push: (write) => this.#commit.pushStaging(write) },
      onBackgroundFailure: (error) => {
        if (!this.#commit.isClosing) this.#commit.fail(error);
      },
    });
  }
}

function hasLog({ replicaId, dead }: StoredGroup): boolean {
  return dead.through === noReplica || replicaId !== undefined;
}

/** Verifies the stored data and opens it for writing. If it throws a StorageCorruption, the caller closes the databases. */
export async function openNodeStorage(options: NodeStorageOptions): Promise<NodeStorage> {
  const { databases, highWater, startCount } = options;
  const logSequence = await recoverSequence(databases, 'log', startCount, highWater.read());
  const stateSequence = await recoverSequence(databases, 'state', startCount);
  return new NodeStorage(options, { logSequence, stateSequence, ...(await recoverGroups(databases)) });
}
