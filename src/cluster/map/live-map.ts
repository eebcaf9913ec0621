/**
 * The partition map as this node knows it: what the founders agreed on, and over it what the metadata group has recorded since.
 * Only ever a directory: who is a member of a group, the group's own log decides, and a map that is old costs time, never safety.
 */
import type { PartitionId } from '../../ports/ids.ts';
import type { MapChange, NodeRecord, PartitionRecord, ReplicationRecord, Revised } from './records.ts';
import { createPartitionMap, type MapNode, type PartitionMap } from './partition-map.ts';
import { compareText } from '../placement/ring.ts';
import type { PartitionDescriptor } from './descriptors.ts';

export class LiveMap implements PartitionMap {
  /** The same for good: by it the groups were founded. */
  readonly founding: PartitionMap;
  readonly #nodes = new Map<string, Revised<NodeRecord>>();
  readonly #partitions = new Map<PartitionId, Revised<PartitionRecord>>();
  readonly #listeners: (() => void)[] = [];
  #replication: Revised<ReplicationRecord> | undefined;
  #current: PartitionMap;

  constructor(founding: PartitionMap) {
    this.founding = founding;
    this.#current = founding;
  }

  /** The revision of the newest record that is known; that of the founding is 1. */
  get epoch(): number {
    return this.#current.epoch;
  }

  /** Safety: a change never touches `founding`, from which every replica derives its group's initial voters. */
  get replicationFactor(): number {
    return this.#current.replicationFactor;
  }

  get nodes(): PartitionMap['nodes'] {
    return this.#current.nodes;
  }

  get partitions(): PartitionMap['partitions'] {
    return this.#current.partitions;
  }

  get metadata(): PartitionDescriptor {
    return this.#current.metadata;
  }

  partitionOf(hash: number): PartitionDescriptor {
    return this.#current.partitionOf(hash);
  }

  partition(id: PartitionId): PartitionDescriptor | undefined {
    return this.#current.partition(id);
  }

  node(nodeId: MapNode['nodeId']): MapNode | undefined {
    return this.#current.node(nodeId);
  }

  /** How often this node came with nothing: 0 for a founder that never did. */
  stayOf(nodeId: MapNode['nodeId']): number {
    return this.#nodes.get(nodeId)?.record.stay ?? 0;
  }

  /** `listener` is called behind every change. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Takes what is newer than what is known, in any order and from anybody who knows it. Returns whether anything was. */
  take({ nodes, partitions, replication }: MapChange): boolean {
    const newerNodes = takeNewer<string, NodeRecord>(this.#nodes, ({ nodeId }) => nodeId, nodes);
    const newerPartitions = takeNewer(this.#partitions, ({ id }) => id, partitions);
    const isNewFactor = replication !== undefined && replication.revision > (this.#replication?.revision ?? 0);
    if (isNewFactor) this.#replication = replication;
    if (newerNodes === 0 && newerPartitions === 0 && !isNewFactor) return false;
    this.#current = this.#build(Math.max(this.epoch, newerNodes, newerPartitions, replication?.revision ?? 0));
    for (const listener of this.#listeners) listener();
    return true;
  }

  /**
   * All records with a revision above `epoch`. The replication factor is always included: an epoch does not prove that
   * a node has it, because older versions skip the record and still advance their epoch.
   */
  changesSince(epoch: number): MapChange {
    const isNewer = ({ revision }: Revised<unknown>): boolean => revision > epoch;
    return {
      nodes: [...this.#nodes.values()].filter(isNewer),
      partitions: [...this.#partitions.values()].filter(isNewer),
      ...(this.#replication && { replication: this.#replication }),
    };
  }

  #build(epoch: number): PartitionMap {
    const { founding } = this;
    const founders = founding.nodes.filter(({ nodeId }) => !this.#nodes.has(nodeId));
    const recorded = [...this.#nodes.values()].map(({ record }): MapNode => {
      const { nodeId, http, peer, labels, weight, standing } = record;
      return { nodeId, http, peer, labels, weight, standing };
    });
    const current = (partition: PartitionDescriptor): PartitionDescriptor => {
      const record = this.#partitions.get(partition.id)?.record;
      if (record === undefined) return partition;
      const { epoch: own, incarnation, replicas, preferredLeader } = record;
      return { ...partition, epoch: own, incarnation, replicas, preferredLeader };
    };
    return createPartitionMap({
      epoch,
      replicationFactor: this.#replication?.record.factor ?? founding.replicationFactor,
      nodes: [...founders, ...recorded].toSorted((a, b) => compareText(a.nodeId, b.nodeId)),
      partitions: founding.partitions.map(current),
      metadata: current(founding.metadata),
    });
  }
}

/** The newest revision that was taken; 0 when all was known. */
function takeNewer<Id, Record>(
  known: Map<Id, Revised<Record>>,
  idOf: (record: Record) => Id,
  list: readonly Revised<Record>[],
): number {
  let newest = 0;
  for (const item of list) {
    const { record, revision } = item;
    if (revision <= (known.get(idOf(record))?.revision ?? 0)) continue;
    known.set(idOf(record), item);
    newest = Math.max(newest, revision);
  }
  return newest;
}
