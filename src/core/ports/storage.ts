/** A node's durable storage. The real and the simulated implementations pass the same contract suite. */
import type { Scratch } from '../../base/bytes.ts';
import type { KeyRead } from '../kv/key-reads.ts';
import type {
  ExpiringKey,
  KeyRange,
  KeyValue,
  MachineState,
  RangePage,
  RememberedAt,
  StateReader,
  StateWrite,
} from '../kv/types.ts';
import type { Entry, HardState, LogIndex, LogReader, ReplicaId, SnapshotPoint } from '../raft/types.ts';
import type { PartitionId } from './ids.ts';

export interface DiskSpace {
  /**
   * Calls back once with the free bytes, or with undefined if the system does not report them. A callback lets an
   * implementation respond synchronously. Nodes that share a file system get the same `fileSystemId`.
   */
  measure(then: (freeBytes: number | undefined, totalBytes?: number, fileSystemId?: string) => void): void;
}

/** One replica's Raft state for the next group commit, in order: install, truncate, append, hard state, compact. */
export interface LogWrite {
  readonly partition: PartitionId;
  /**
   * Replaces the whole log with the staged snapshot that ends here. `entries` may follow it. Reads see the snapshot's
   * state from this call on. The snapshot must be complete (`completeSnapshot`) and beyond the applied index.
   */
  readonly install?: SnapshotPoint | undefined;
  readonly hardState: HardState | undefined;
  readonly truncateFrom: LogIndex | undefined;
  readonly entries: readonly Entry[];
  /**
   * Deletes the entries up to and including this index, if any remain. They are deleted in one batch, so compact a long
   * range in steps. Safety: it must not exceed `durableAppliedIndex`.
   */
  readonly compactThrough?: LogIndex | undefined;
}

/** A configuration as the state machine's database keeps it. */
export interface StoredConfiguration {
  /** The index of the configuration entry. */
  readonly index: LogIndex;
  /** The entry's body (`core/raft/configuration.ts`), never empty. Opaque to storage. */
  readonly body: Uint8Array;
}

/** A group's state after opening. A group that was never written has term 0, no vote, and an empty log and state. */
export interface RecoveredGroup {
  /** Undefined if the partition map provides the id, or if the replica was never written. */
  readonly replicaId: ReplicaId | undefined;
  readonly hardState: HardState;
  readonly machineState: MachineState;
  /** The configuration in force at `machineState.appliedIndex`. Undefined for the bootstrap configuration. */
  readonly configuration: StoredConfiguration | undefined;
  /** The approximate size of the stored log, for deciding when to compact it. */
  readonly logBytes: number;
}

/** A replica that a committed configuration has removed. */
export interface RemovedReplica {
  readonly replicaId: ReplicaId;
  /** The body of the newest committed configuration that the replica knows. */
  readonly configuration: Uint8Array;
}

/**
 * A quarantined local replica, which must never send another message. Its stored state differs from what it
 * acknowledged, so it may have lost votes and entries. Its group cannot detect that by itself.
 */
export interface QuarantineRecord {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  /** Human-readable. */
  readonly reason: string;
  /** The group has removed the replica, and its data is deleted. The group may still need a replacement. */
  readonly isGone: boolean;
}

/** At most one record per partition. Every change is durable when the call returns, or the call throws. */
export interface QuarantineStore {
  all(): readonly QuarantineRecord[];
  /** Replaces the partition's previous record. */
  put(record: QuarantineRecord): void;
  forget(partition: PartitionId): void;
}

/** Keeps the tokens of the last confirmed policy. */
export interface KnownTokensStore {
  /** Returns plain JSON, which the caller validates. */
  load(): unknown;
  /** The previous tokens are gone when it returns, even if the new ones could not be written. */
  save(tokens: readonly object[]): void;
}

/** A partition's former replicas on this node. Committed configurations removed them, so they never return. */
export interface DeadReplicas {
  /** Covers all ids up to this one. 0 if there are none. */
  readonly through: ReplicaId;
  /** The body of the newest committed configuration that the last such replica knew. Undefined if there is none. */
  readonly configuration: Uint8Array | undefined;
  /** The last such replica still has stored data. No new replica can be created here until that is deleted. */
  readonly remains: boolean;
}

/** A point-in-time view of one partition's durable state. Holds resources until it is closed. */
export interface StateSnapshot {
  /** Its applied index and term are the snapshot's point. */
  readonly machineState: MachineState;
  readonly configuration: StoredConfiguration | undefined;
  /**
   * Only one read may run at a time. The records are assembled in `memory`, which overwrites the previous chunk.
   * Rejects with a StorageCorruption if a record fails verification. Also rejects after `close`.
   */
  read(after: Uint8Array | undefined, bytesMax: number, memory: Scratch): Promise<SnapshotChunk>;
  /**
   * The digest of the records up to and including the key `last`, for comparison with a `StagedPrefix`. It counts as a
   * read. It asks `mayContinue` after each part, and returns undefined if that declines.
   */
  digestThrough(last: Uint8Array, mayContinue: () => boolean): Promise<Uint8Array | undefined>;
  close(): void;
}

/** The records that an earlier run left in a staging area. */
export interface StagedPrefix {
  readonly last: Uint8Array;
  readonly digest: Uint8Array;
  /** About their size in chunks. */
  readonly bytes: number;
}

/** The next records in key order: about the requested number of bytes, and at least one record if any remain. */
export interface SnapshotChunk {
  /** Checksummed, and opaque outside storage. */
  readonly records: Buffer;
  /** The chunk's last key, after which the next read continues. Undefined if the chunk is empty. */
  readonly last: Uint8Array | undefined;
  readonly done: boolean;
  /** With `done`: the number of records in the whole snapshot, in all tables and indexes. */
  readonly total?: number;
}

/**
 * Reads one partition's whole durable state at one index from disk, verifies it, and computes its digest. Holds
 * resources until it is closed.
 */
export interface StateReading {
  readonly machineState: MachineState;
  /** Limits the reading and its digest to a slice. Call it before the first `read`. */
  restrict(slice: StateSlice): void;
  /**
   * Verifies about `bytesMax` bytes of records, and at least one if any remain. Only one call may run at a time.
   * Rejects with a StorageCorruption if a record fails verification. Also rejects after `close`.
   */
  read(bytesMax: number): Promise<ReadPart>;
  /** Available once all records are read. */
  digest(): StateDigest;
  /** Where the next slice begins. Undefined once the end of the state was reached. */
  resumeAt(): Uint8Array | undefined;
  close(): void;
}

/** The records from a position on, up to the first with which they reach `bytesMax`. Equal states have equal slices. */
export interface StateSlice {
  /** Empty for the first slice, and otherwise from `resumeAt` of any replica. */
  readonly from: Uint8Array;
  readonly bytesMax: number;
}

export interface ReadPart {
  readonly bytes: number;
  readonly done: boolean;
}

/** Replicas that have applied the same entries have the same digest, even if they got their state from snapshots. */
export interface StateDigest {
  /** The version of the algorithm. Digests of different versions cannot be compared. */
  readonly version: number;
  readonly sum: Uint8Array;
  readonly records: number;
  readonly bytes: number;
  /** Describes the mismatch if the stored records disagree with the counts in the machine state. */
  readonly miscounted: string | undefined;
}

/** One partition's applied state, durable or not, when the view was opened. Holds resources until it is closed. */
export interface StateView {
  /** Includes expired keys. Rejects like `Storage.values`, and once the view is closed. */
  values(range: KeyRange): Promise<RangePage>;
  /** Returns those of `values`, which must be in key order, that are attached to a lease. Rejects like `values`. */
  leased(values: readonly KeyValue[]): Promise<ReadonlySet<KeyValue>>;
  /**
   * The values of the first `keys`, marked if they are leased, and undefined where a key is absent. Includes expired
   * ones. Stops before it exceeds `bytesMax` of keys and values, but not before the first. Rejects like `values`.
   */
  lookUp(keys: readonly Uint8Array[], bytesMax: number): Promise<readonly (KeyValue | undefined)[]>;
  /** Shows these writes in this view only. Call it before the first read. */
  amend(writes: readonly StateWrite[]): void;
  close(): void;
}

export interface RangeViewOptions {
  readonly bounds: Pick<KeyRange, 'from' | 'to'>;
  /** See `ValueRange`. */
  readonly expiredBy: number;
  readonly hashMax: number | undefined;
  /** The view shows these writes, although the state lacks them. */
  readonly amendments?: readonly StateWrite[] | undefined;
}

/** A range of one partition's applied state when the view was opened. Read only within its bounds. */
export interface RangeView {
  /** No entry up to this applied index has changed the range since. */
  readonly unchangedThrough: number;
  /** Set once the view holds a database snapshot, which retains the node's overwritten data: the memory that it takes. */
  readonly pinnedBytes: number | undefined;
  /** Rejects like `Storage.values`, and once the view is closed. */
  values(range: Omit<ValueRange, 'expiredBy' | 'hashMax'>): Promise<ValuePage>;
  /** The value is marked if it is leased. Throws a StorageCorruption, and once the view is closed. */
  lookUp(key: Uint8Array): KeyValue | undefined;
  close(): void;
}

/** Waits until a partition's durable state is at exactly one applied index. */
export interface StateBarrier {
  /**
   * Resolves with undefined if the barrier is cancelled or a snapshot skips the index. Rejects if the storage fails or
   * closes, and with a StorageCorruption if the machine state is corrupt.
   */
  readonly reached: Promise<StateReading | undefined>;
  cancel(): void;
}

/** A position in an index that is ordered by time and then by name. */
export interface TimePosition {
  /** Log time, ms. */
  readonly at: number;
  readonly name: Uint8Array;
}

/** The row of each lease table. */
export interface LeaseRows {
  readonly records: NonNullable<ReturnType<StateReader['lease']>>;
  readonly attachments: NonNullable<ReturnType<StateReader['attachment']>>;
}

export type LeaseTableName = keyof LeaseRows;

/** The first `limit` stored rows whose names are at least `from`. */
export interface RowRange {
  readonly from: Uint8Array;
  readonly limit: number;
}

/** All rows from the start of a range up to `next`, in any order. One that was written during the read may be outdated. */
export interface RowPage<Row> {
  readonly rows: readonly { readonly name: Uint8Array; readonly row: Row }[];
  /** Where the next page starts. Undefined at the end of the table. */
  readonly next: Uint8Array | undefined;
}

export interface TimeRange {
  readonly after: TimePosition | undefined;
  /** Log time in ms, inclusive. */
  readonly through: number;
  readonly limit: number;
  /** See `ValueRange`. */
  readonly isBulk?: boolean;
  /** The caller looks up the rows that it uses. The result may then include ones that have just changed. */
  readonly mayBeObsolete?: boolean;
}

/** Keys with `from` <= key < `to` in byte order. Without `to`, there is no upper bound. */
export interface ValueRange extends KeyRange {
  /** Log time in ms. Keys that have expired by then are returned in `expired` instead. 0 treats none as expired. */
  readonly expiredBy: number;
  /** The maximum number of expired keys, at least 1. */
  readonly expiredMax: number;
  /** Log time in ms. The page ends with the first expired key whose expiry time is later. */
  readonly endsAtExpiryAfter?: number;
  /** Keys with a higher hash are left out. A split has moved them, and they are about to be deleted. */
  readonly hashMax?: number | undefined;
  /** A page of a background pass over all keys. It is read in few turns of the event loop, and fills no cache. */
  readonly isBulk?: boolean;
  /** Once this is true, the page ends after the records that were read from the database so far. */
  readonly isLate?: () => boolean;
}

/** A count may return keys as `counted` instead of in `values`, and then exceed `limit` and `expiredMax`. */
export interface ValuePage extends RangePage {
  /** The expired keys among the scanned ones. */
  readonly expired: readonly ExpiringKey[];
}

/** Loads stored keys into memory off the event loop. It affects only how long later reads take, never their result. */
export interface Prefetcher {
  /** Whether gets from the database are slow. Otherwise no key is cold. */
  readonly isActive: boolean;
  /** Keys since the start. `dropped` ones found the queue full. */
  readonly counts: Readonly<Record<'done' | 'failed' | 'dropped', number>>;
  /** Whether this read would probably wait for the disk. */
  isCold(partition: PartitionId, read: KeyRead): boolean;
  /**
   * Prefetches the cold ones of `reads`. Only after `started`, it calls `onDone` once they have all succeeded or
   * failed, never synchronously.
   */
  prefetch(partition: PartitionId, reads: readonly KeyRead[], onDone?: () => void): 'started' | 'needless' | 'full';
}

/**
 * The durable storage of all of a node's groups.
 *
 * Safety:
 * - Every write is fsynced. `appendLog` writes are batched with other pending writes, in order.
 * - `onDurable` callbacks run in call order, after the fsync has returned and the high-water mark is written.
 * - A `stageState` write never becomes durable before the `appendLog` writes that preceded it.
 * - A failed batch is never retried: `onFailure` runs once, no `onDurable` runs after it, and the node stops.
 */
export interface Storage {
  readonly prefetcher: Prefetcher;
  /** Groups with at least one record. */
  partitions(): readonly PartitionId[];
  /**
   * Creates a replica that the partition map does not list. Its id is stored with its first write, and must be above
   * the ids of the partition's dead replicas.
   */
  createGroup(partition: PartitionId, replicaId: ReplicaId): void;
  dead(partition: PartitionId): DeadReplicas;
  /**
   * Deletes all data of a replica, which must not be accessed again. First, one record marks its id and all lower ones
   * as dead. Once that is durable, the data is deleted in bounded steps. Resolves when nothing remains, and a replica
   * with a higher id may then be created. Rejects if the storage fails or closes first. The deletion then resumes at
   * the next start.
   *
   * Safety: call this only after a committed configuration has removed the replica, or its split was abandoned.
   */
  destroyGroup(partition: PartitionId, dead: RemovedReplica): Promise<void>;
  group(partition: PartitionId): RecoveredGroup;
  log(partition: PartitionId): LogReader;
  /** Includes staged changes, durable or not. */
  state(partition: PartitionId): StateReader;
  appendLog(write: LogWrite, onDurable: () => void): void;
  /**
   * Keys in order of expiry time. The result reflects the state when the promise resolves, but may also include keys
   * that changed during the read. Rejects if the storage fails or closes.
   */
  expiringKeys(partition: PartitionId, range: TimeRange): Promise<readonly ExpiringKey[]>;
  /**
   * Values in key order and their lease marks as of the call, including staged ones. Rejects if the storage fails or
   * closes, and with a StorageCorruption if a record fails verification. If that error names a partition, the caller
   * must report it to the node.
   */
  values(partition: PartitionId, range: ValueRange): Promise<ValuePage>;
  /** Like `expiringKeys`, for idempotency records in order of the time when they were recorded. */
  rememberedResults(partition: PartitionId, range: TimeRange): Promise<readonly RememberedAt[]>;
  /** Like `expiringKeys`, for the rows of a lease table. The lease record's revision takes the place of the time. */
  leaseIndex(partition: PartitionId, table: LeaseTableName, range: TimeRange): Promise<readonly TimePosition[]>;
  /** Scans a lease table itself. Unlike a lookup of each row, that does not block the event loop on the disk. */
  leaseRows<Name extends LeaseTableName>(
    partition: PartitionId,
    table: Name,
    range: RowRange,
  ): Promise<RowPage<LeaseRows[Name]>>;
  /**
   * Stages applied changes, which are read from memory until they are durable. `configuration` is set if the entry was
   * a configuration. `kept` is the entry's change record for watches, which is stored for as long as the entry.
   */
  stageState(
    partition: PartitionId,
    writes: readonly StateWrite[],
    machineState: MachineState,
    configuration?: StoredConfiguration,
    kept?: Uint8Array,
  ): void;
  /** The change record of an applied entry that is still in the log, if it has one. May throw a StorageCorruption. */
  keptChanges(partition: PartitionId, index: LogIndex): Uint8Array | undefined;
  /** The applied index of the partition's durable state. The log must not be compacted beyond it. */
  durableAppliedIndex(partition: PartitionId): LogIndex;
  /**
   * The approximate size of the partition's live state on disk, after any compression. It omits the records that are
   * still in a memtable, and includes overwritten ones until they are compacted. Rejects if the storage fails or closes.
   */
  tableBytes(partition: PartitionId): Promise<number>;
  /** A hint that much of the partition's log has been compacted, and that its disk space should return soon. */
  reclaimLog(partition: PartitionId): void;
  openSnapshot(partition: PartitionId): StateSnapshot;
  /** The view stays readable even if the replica is destroyed or installs a snapshot. */
  openView(partition: PartitionId): StateView;
  /** Likewise. It costs next to nothing while its range is unchanged. Close it before the storage. */
  openRangeView(partition: PartitionId, options: RangeViewOptions): RangeView;
  /**
   * Opens the state at exactly `index` for a digest, now or once that index is reached. Returns undefined if the state
   * is already beyond it. Each partition can have one barrier at a time.
   */
  openBarrier(partition: PartitionId, index: LogIndex): StateBarrier | undefined;
  /**
   * Clears the staging area in bounded batches, even if it holds a complete snapshot. Resolves once that is durable.
   * Concurrent calls share one result. `onProgress` is called after each batch that it waits for.
   */
  beginSnapshot(partition: PartitionId, onProgress?: () => void): Promise<void>;
  /**
   * Instead of `beginSnapshot`, continues with the records that the previous run left in the staging area. Resolves with
   * undefined if none were kept. Safety: they may be from any state, and a power failure may have lost some. Unless the
   * caller finds that their digest is that of its snapshot, it must call `beginSnapshot`.
   */
  resumeSnapshot(partition: PartitionId, onProgress?: () => void): Promise<StagedPrefix | undefined>;
  /**
   * Verifies and stages one chunk, and resolves once it is durable. Duplicate chunks are allowed. If a record fails
   * verification, stages nothing and rejects with a SnapshotCorruption, which does not implicate the local disk. The caller
   * may reuse `records` once the promise settles.
   */
  stageSnapshotChunk(partition: PartitionId, records: Buffer): Promise<void>;
  /**
   * Records the state of a fully staged snapshot. Resolves once that is durable, after which `appendLog({ install })`
   * may be called. Rejects with a SnapshotCorruption if the staged records differ from the counts in `machineState`, or
   * if their number is not `total`.
   */
  completeSnapshot(
    partition: PartitionId,
    machineState: MachineState,
    configuration: StoredConfiguration | undefined,
    total?: number,
  ): Promise<void>;
  /**
   * Called at the end of an event loop turn. Starts a batch of the pending log writes, unless one is in flight. Staged
   * state accumulates for `stateFlushDelayMs`.
   */
  flush(): void;
  /** Bytes that are queued or being written. Above `storage.pendingBytesMax`, the node refuses proposals. */
  pendingBytes(): number;
  /** The part of `pendingBytes` that is staged state. Above `storage.pendingBytesMax`, replicas pause applying. */
  stagedBytes(): number;
  /** Flushes pending writes, then closes. Staging that needs more than one batch is aborted and rejects. */
  close(): Promise<void>;
}
