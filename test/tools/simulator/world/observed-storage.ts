import { decodeRecord, metadataPartition } from '../../../../src/cluster/map/records.ts';
import { defaults } from '../../../../src/config/config.ts';
import { revisionOf } from '../../../../src/core/kv/revision.ts';
import type { MachineState, StateWrite } from '../../../../src/core/kv/types.ts';
import { noReplica } from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../../../src/core/ports/ids.ts';
import type { StateDigest, StateReading, StateSlice, Storage } from '../../../../src/core/ports/storage.ts';
import type { ReplicaKey } from '../checkers/raft-checker.ts';
import { Violation } from '../violation.ts';
import type { SimDisk } from './disk.ts';
import type { World } from './world.ts';

/** Passes an applied directory record to the checkers. */
function checkRecord({ config, raftChecker, splits }: World, write: StateWrite, index: number): void {
  if (write.type !== 'put') return;
  const decoded = decodeRecord(write.key, write.record.value);
  if (decoded?.type === 'split') splits?.recorded(decoded.record);
  if (decoded?.type === 'split') raftChecker.created(decoded.record.child);
  if (decoded?.type === 'partitioning') splits?.requested(decoded.record, index);
  if (decoded?.type === 'partition') raftChecker.listed(decoded.record.id, decoded.record.replicas);
  if (decoded?.type === 'move') raftChecker.planned(decoded.record.partition, decoded.record.target, index);
  // A drained node that counts as lost is removed with its data. Faults last that long only where the wait is shortened.
  const mayBeLost = config.placement.replaceDownAfterMs < defaults.placement.replaceDownAfterMs;
  if (decoded?.type === 'node' && decoded.record.standing === 'removed' && !mayBeLost)
    raftChecker.retired(decoded.record.nodeId, index);
}

/** Passes an applied entry of a data partition to the checkers of keys. */
function checkEntry(world: World, partition: PartitionId, state: MachineState, writes: readonly StateWrite[]): void {
  const { splits, watches, moments = [], observers = [] } = world;
  const entry = splits === undefined ? { writes, revisionBase: 0 } : splits.applied(partition, state, writes);
  for (const child of splits?.abandoned.keys() ?? []) world.raftChecker.abandoned(child);
  if (entry === undefined) return;
  const revisionBase = revisionOf(world.raftChecker.generation(partition), entry.revisionBase);
  watches.applied({ partition, index: state.appliedIndex, term: state.appliedTerm, revisionBase }, entry.writes);
  watches.timePassed(partition, state, entry.writes);
  for (const checker of moments) checker.applied(partition, state, entry.writes);
  for (const observer of observers) observer.appliedToKeys?.(partition, state, entry.writes);
}

/** A node's replica of each partition, according to the map and, once it is open, to its storage. */
export type ReplicaKeys = Map<PartitionId, ReplicaKey>;

export function replicaKeys(
  nodeId: NodeId,
  partitions: readonly { readonly id: PartitionId; readonly replicas: readonly ReplicaDescriptor[] }[],
  storage?: Storage,
): ReplicaKeys {
  const keys = new Map<PartitionId, ReplicaKey>();
  for (const { id, replicas } of partitions) {
    const self = replicas.find((replica) => replica.nodeId === nodeId);
    if (self === undefined || (storage?.dead(id).through ?? noReplica) >= self.replicaId) continue;
    keys.set(id, { nodeId, partition: id, replicaId: self.replicaId });
  }
  for (const partition of storage?.partitions() ?? []) {
    const replicaId = storage?.group(partition).replicaId;
    if (replicaId !== undefined) keys.set(partition, { nodeId, partition, replicaId });
  }
  return keys;
}

/** Wraps the storage so that the checkers see every write, and see it become durable before the replica does. */
export function observedStorage(
  storage: Storage,
  world: World,
  { nodeId, disk }: { readonly nodeId: NodeId; readonly disk: SimDisk },
  keys: ReplicaKeys,
): Storage {
  const { raftChecker, digests, rangeReadMs, violated, installing, scheduler, observers = [] } = world;
  const keyOf = (partition: PartitionId): ReplicaKey => {
    const key = keys.get(partition);
    if (key !== undefined) return key;
    throw new Violation('dead replicas', `${nodeId} stores for a replica that it does not host`, partition);
  };
  return {
    prefetcher: storage.prefetcher,
    partitions: () => storage.partitions(),
    createGroup: (partition, replicaId) => {
      const key = { nodeId, partition, replicaId };
      keys.set(partition, key);
      storage.createGroup(partition, replicaId);
      raftChecker.started(key, { ...storage.group(partition), log: storage.log(partition) });
    },
    dead: (partition) => storage.dead(partition),
    destroyGroup: async (partition, removed) => {
      const key = { nodeId, partition, replicaId: removed.replicaId };
      try {
        raftChecker.destroyed(key);
      } catch (violation) {
        violated(violation);
        throw violation;
      }
      keys.delete(partition);
      digests.removed(nodeId, partition);
      // Like an installation, this takes several steps, between which a crash may be injected.
      installing(nodeId);
      scheduler.maySettlePromises();
      await storage.destroyGroup(partition, removed);
      raftChecker.gone(key);
    },
    group: (partition) => storage.group(partition),
    log: (partition) => storage.log(partition),
    state: (partition) => storage.state(partition),
    expiringKeys: (partition, range) => {
      scheduler.maySettlePromises();
      return storage.expiringKeys(partition, range);
    },
    values: (partition, range) => {
      scheduler.maySettlePromises();
      return disk.delayingScans(rangeReadMs?.() ?? 0, () => storage.values(partition, range));
    },
    rememberedResults: (partition, range) => {
      scheduler.maySettlePromises();
      return storage.rememberedResults(partition, range);
    },
    leaseIndex: (partition, table, range) => {
      scheduler.maySettlePromises();
      return storage.leaseIndex(partition, table, range);
    },
    leaseRows: (partition, table, range) => {
      scheduler.maySettlePromises();
      return storage.leaseRows(partition, table, range);
    },
    appendLog: (write, onDurable) => {
      const key = keyOf(write.partition);
      if (write.compactThrough !== undefined)
        raftChecker.stateDurable(key, storage.durableAppliedIndex(write.partition));
      raftChecker.appended(key, write);
      const droppedThrough = write.install?.index ?? write.compactThrough;
      if (droppedThrough !== undefined) for (const one of observers) one.compacted?.(write.partition, droppedThrough);
      if (write.install !== undefined) installing(key.nodeId);
      storage.appendLog(write, () => {
        try {
          raftChecker.durable(key, write);
        } catch (violation) {
          violated(violation);
          return;
        }
        onDurable();
      });
    },
    stageState: (partition, writes, machineState, configuration, kept) => {
      raftChecker.staged(keyOf(partition), writes, machineState, configuration);
      if (partition !== metadataPartition) checkEntry(world, partition, machineState, writes);
      else for (const write of writes) checkRecord(world, write, machineState.appliedIndex);
      for (const observer of observers) observer.applied?.(partition, machineState, writes);
      storage.stageState(partition, writes, machineState, configuration, kept);
    },
    keptChanges: (partition, index) => storage.keptChanges(partition, index),
    durableAppliedIndex: (partition) => storage.durableAppliedIndex(partition),
    reclaimLog: (partition) => storage.reclaimLog(partition),
    tableBytes: (partition) => storage.tableBytes(partition),
    openSnapshot: (partition) => storage.openSnapshot(partition),
    openView: (partition) => {
      scheduler.maySettlePromises();
      return storage.openView(partition);
    },
    openRangeView: (partition, options) => {
      scheduler.maySettlePromises();
      return storage.openRangeView(partition, options);
    },
    openBarrier: (partition, index) => {
      const barrier = storage.openBarrier(partition, index);
      if (barrier === undefined) return undefined;
      const onDigest = (digest: StateDigest, slice?: StateSlice): void =>
        digests.computed(nodeId, partition, { index, digest, slice });
      return { ...barrier, reached: barrier.reached.then((reading) => reading && observedReading(reading, onDigest)) };
    },
    beginSnapshot: (partition, onProgress) => {
      raftChecker.snapshotDropped(keyOf(partition));
      return storage.beginSnapshot(partition, onProgress);
    },
    resumeSnapshot: (partition, onProgress) => {
      scheduler.maySettlePromises();
      return storage.resumeSnapshot(partition, onProgress);
    },
    stageSnapshotChunk: (partition, records) => storage.stageSnapshotChunk(partition, records),
    completeSnapshot: async (partition, machineState, configuration, total) => {
      await storage.completeSnapshot(partition, machineState, configuration, total);
      try {
        raftChecker.snapshotStaged(keyOf(partition), machineState, configuration);
      } catch (violation) {
        violated(violation);
        throw violation;
      }
    },
    flush: () => storage.flush(),
    pendingBytes: () => storage.pendingBytes(),
    stagedBytes: () => storage.stagedBytes(),
    close: () => storage.close(),
  };
}

function observedReading(
  reading: StateReading,
  onDigest: (digest: StateDigest, slice?: StateSlice) => void,
): StateReading {
  let restricted: StateSlice | undefined;
  return {
    machineState: reading.machineState,
    restrict: (slice) => {
      restricted = slice;
      reading.restrict(slice);
    },
    resumeAt: () => reading.resumeAt(),
    read: (bytesMax) => reading.read(bytesMax),
    digest: () => {
      const digest = reading.digest();
      onDigest(digest, restricted);
      return digest;
    },
    close: () => reading.close(),
  };
}
