/**
 * The metadata group's records, as applied by this node's replica. They may be stale on a follower. Only the leader
 * makes decisions from them, and each of its writes compares revisions.
 */
import type { StateWrite } from '../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Policy } from '../map/policy.ts';
import {
  decodeRecord,
  metadataPartition,
  type BalanceRecord,
  type LevelRecord,
  type LostRecord,
  type MapChange,
  type MoveRecord,
  type NodeRecord,
  type PartitionRecord,
  type ReplicationRecord,
  type Revised,
  type RevocationsRecord,
} from '../map/records.ts';
import type { PartitioningRecord, SplitRecord } from '../map/split-records.ts';

export interface MetadataStateOptions {
  readonly storage: Pick<Storage, 'values'>;
  /** Called with newly applied records of the partition map. */
  readonly onMapChange: (change: MapChange) => void;
  /** Called if a record cannot be decoded, or the storage fails. */
  readonly onFailure: (error: unknown) => void;
}

const pageKeys = 1000;
const pageBytes = 1024 * 1024;

export class MetadataState {
  readonly nodes = new Map<NodeId, Revised<NodeRecord>>();
  readonly partitions = new Map<PartitionId, Revised<PartitionRecord>>();
  readonly splits = new Map<PartitionId, Revised<SplitRecord>>();
  readonly moves = new Map<PartitionId, Revised<MoveRecord>>();
  balance: Revised<BalanceRecord> | undefined;
  lost: Revised<LostRecord> | undefined;
  partitioning: Revised<PartitioningRecord> | undefined;
  replication: Revised<ReplicationRecord> | undefined;
  revocations: Revised<RevocationsRecord> | undefined;
  level: Revised<LevelRecord> | undefined;
  policy: Revised<Policy> | undefined;
  readonly #options: MetadataStateOptions;
  /** Writes that were applied while the stored records are loading. They are replayed afterwards. */
  #bufferedWrites: StateWrite[] | undefined;
  #loadId = 0;
  #notify: () => void = () => undefined;

  constructor(options: MetadataStateOptions) {
    this.#options = options;
  }

  /** `notify` is called after any write has been applied. */
  onApplied(notify: () => void): void {
    this.#notify = notify;
  }

  /** False while the stored records are loading. */
  get loaded(): boolean {
    return this.#bufferedWrites === undefined;
  }

  /** Reloads all records. Call when the local replica has started or installed a snapshot. */
  replaced(): void {
    this.#bufferedWrites = [];
    this.#loadId += 1;
    this.#load(this.#loadId).catch(this.#options.onFailure);
  }

  /** Call when the local replica has been removed. */
  dropped(): void {
    this.#loadId += 1;
    this.#bufferedWrites = undefined;
    this.#clear();
  }

  applied(writes: readonly StateWrite[]): void {
    if (this.#bufferedWrites !== undefined) {
      this.#bufferedWrites.push(...writes);
      return;
    }
    this.#apply(writes);
    this.#notify();
  }

  async #load(loadId: number): Promise<void> {
    const writes: StateWrite[] = [];
    let from: Uint8Array = Buffer.alloc(1);
    for (let more = true; more;) {
      const page = await this.#options.storage.values(metadataPartition, {
        from,
        to: undefined,
        reverse: false,
        limit: pageKeys,
        bytesMax: pageBytes,
        keysOnly: false,
        expiredBy: 0,
        expiredMax: 1,
      });
      if (loadId !== this.#loadId) return;
      for (const { key, record } of page.values) writes.push({ type: 'put', key, record, expiresBefore: 0 });
      more = page.moreAfter !== undefined;
      if (page.moreAfter !== undefined) from = Buffer.concat([page.moreAfter, Buffer.alloc(1)]);
    }
    this.#clear();
    const applied = this.#bufferedWrites ?? [];
    this.#bufferedWrites = undefined;
    // The pages may already reflect some of the buffered writes. Replaying all in order gives the same final state.
    this.#apply([...writes, ...applied]);
    this.#notify();
  }

  #clear(): void {
    this.nodes.clear();
    this.partitions.clear();
    this.splits.clear();
    this.moves.clear();
    this.balance = undefined;
    this.lost = undefined;
    this.partitioning = undefined;
    this.replication = undefined;
    this.revocations = undefined;
    this.level = undefined;
    this.policy = undefined;
  }

  #apply(writes: readonly StateWrite[]): void {
    const change = { nodes: [] as Revised<NodeRecord>[], partitions: [] as Revised<PartitionRecord>[] };
    let optional: Pick<MapChange, 'replication' | 'revocations' | 'splits'> | undefined;
    for (const write of writes) {
      if (write.type === 'delete') this.#delete(write.key);
      if (write.type !== 'put') continue;
      const { revision, value } = write.record;
      const decoded = decodeRecord(write.key, value);
      if (decoded === undefined) continue;
      if (decoded.type === 'balance') {
        this.balance = { record: decoded.record, revision };
      } else if (decoded.type === 'lost') {
        this.lost = { record: decoded.record, revision };
      } else if (decoded.type === 'replication') {
        this.replication = { record: decoded.record, revision };
        optional = { ...optional, replication: this.replication };
      } else if (decoded.type === 'revocations') {
        this.revocations = { record: decoded.record, revision };
        optional = { ...optional, revocations: this.revocations };
      } else if (decoded.type === 'split') {
        const split = { record: decoded.record, revision };
        this.splits.set(decoded.record.child, split);
        optional = { ...optional, splits: [...(optional?.splits ?? []), split] };
      } else if (decoded.type === 'partitioning') {
        this.partitioning = { record: decoded.record, revision };
      } else if (decoded.type === 'level') {
        this.level = { record: decoded.record, revision };
      } else if (decoded.type === 'policy') {
        this.policy = { record: decoded.record, revision };
      } else if (decoded.type === 'move') {
        this.moves.set(decoded.record.partition, { record: decoded.record, revision });
      } else if (decoded.type === 'node') {
        this.nodes.set(decoded.record.nodeId, { record: decoded.record, revision });
        change.nodes.push({ record: decoded.record, revision });
      } else {
        this.partitions.set(decoded.record.id, { record: decoded.record, revision });
        change.partitions.push({ record: decoded.record, revision });
      }
    }
    if (optional !== undefined) this.#options.onMapChange({ ...change, ...optional });
    else if (change.nodes.length + change.partitions.length > 0) this.#options.onMapChange(change);
  }

  /** Only move and balance records are ever deleted. */
  #delete(key: Uint8Array): void {
    const [kind, id] = Buffer.from(key).toString().split('/');
    if (kind === 'move') this.moves.delete(Number(id) as PartitionId);
    if (kind === 'balance') this.balance = undefined;
  }
}
