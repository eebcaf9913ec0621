/**
 * This node's view of the partition map: the bootstrap map, overlaid with the records of the metadata group. It is only
 * a directory. Each group's own log decides its membership, so a stale map costs time but never safety.
 */
import { trimmedLabels } from '../../topology/labels.ts';
import { isSameAddress } from '../../api/url-scheme.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type {
  MapChange,
  NodeRecord,
  PartitionRecord,
  ReplicationRecord,
  Revised,
  RevocationsRecord,
} from './records.ts';
import { createPartitionMap, type MapNode, type PartitionMap } from './partition-map.ts';
import { compareText } from '../placement/ring.ts';
import type { Announced, NodeAddresses, PartitionDescriptor } from './descriptors.ts';
import { childOf, narrowed, type SplitRecord } from './split-records.ts';

/** Any one member can supply the map, so a few are enough. */
const unlistedPeersMax = 8;

export class LiveMap implements PartitionMap {
  /** The bootstrap map, which never changes. */
  readonly initial: PartitionMap;
  readonly #nodes = new Map<NodeId, Revised<NodeRecord>>();
  readonly #partitions = new Map<PartitionId, Revised<PartitionRecord>>();
  readonly #splits = new Map<PartitionId, Revised<SplitRecord>>();
  /** The children that are known to own their range, from their parents' logs. Their records may not say so yet. */
  readonly #handedOver = new Set<PartitionId>();
  readonly #announced = new Map<NodeId, Announced>();
  readonly #listeners: (() => void)[] = [];
  readonly #addressListeners: (() => void)[] = [];
  #replication: Revised<ReplicationRecord> | undefined;
  #revocations: Revised<RevocationsRecord> | undefined;
  #sortedSplits: readonly SplitRecord[] = [];
  #abandoned: readonly SplitRecord[] = [];
  #current: PartitionMap;

  constructor(initial: PartitionMap) {
    this.initial = initial;
    this.#current = initial;
    if (initial.nodes.some((node) => withTrimmedLabels(node) !== node)) this.#current = this.#build(initial.epoch);
  }

  /** The revision of the newest known record. The bootstrap map has epoch 1. */
  get epoch(): number {
    return this.#current.epoch;
  }

  /** Safety: a change never touches the bootstrap map, from which every replica derives its group's initial voters. */
  get replicationFactor(): number {
    return this.#current.replicationFactor;
  }

  /** Any recorded factor ends the wait, whether the controller raised it or an operator chose it. */
  get awaitsThirdNode(): boolean {
    return this.initial.awaitsThirdNode === true && this.#replication === undefined;
  }

  get revoked(): RevocationsRecord['certificates'] {
    return this.#revocations?.record.certificates ?? [];
  }

  get nodes(): PartitionMap['nodes'] {
    return this.#current.nodes;
  }

  get partitions(): PartitionMap['partitions'] {
    return this.#current.partitions;
  }

  get forming(): PartitionMap['forming'] {
    return this.#current.forming;
  }

  /** The map as it is now. Later changes do not affect it. */
  get snapshot(): PartitionMap {
    return this.#current;
  }

  /** In the order in which they began, without the abandoned ones. */
  get splits(): readonly SplitRecord[] {
    return this.#sortedSplits;
  }

  /** In the order in which they began. Their children appear nowhere else in the map, and their ids are not used again. */
  get abandoned(): readonly SplitRecord[] {
    return this.#abandoned;
  }

  /** The partition as it was created, by the bootstrap or by a split. Its replicas are the group's initial voters. */
  created(id: PartitionId): PartitionDescriptor | undefined {
    const split = this.#splits.get(id)?.record;
    if (split?.phase === 'abandoned') return undefined;
    return split === undefined ? this.initial.partition(id) : childOf(split);
  }

  /** A parent has given up the ranges of these children. Requests go to them even while the metadata group is down. */
  learnSplits(children: readonly { readonly partition: number }[]): void {
    const known = this.#handedOver.size;
    for (const { partition } of children) this.#handedOver.add(partition as PartitionId);
    if (this.#handedOver.size > known && this.forming.some(({ id }) => this.#handedOver.has(id)))
      this.#changed(this.epoch);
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

  /** The node as its record or the bootstrap list has it. `node` and `nodes` prefer the addresses that it announced. */
  recorded(nodeId: NodeId): MapNode | undefined {
    const record = this.#nodes.get(nodeId)?.record;
    if (record === undefined) return this.initial.node(nodeId);
    const { http, peer, labels, weight, standing } = record;
    return { nodeId, http, peer, labels, weight, standing };
  }

  /** Undefined for an initial member about which nothing has changed. */
  nodeRecord(nodeId: NodeId): Revised<NodeRecord> | undefined {
    return this.#nodes.get(nodeId);
  }

  announced(nodeId: NodeId): Announced | undefined {
    return this.#announced.get(nodeId);
  }

  /** The nodes that have announced their addresses but are not in this map: see `MapExchange`. */
  unlistedPeers(): readonly NodeId[] {
    return [...this.#announced.keys()].filter((nodeId) => this.node(nodeId) === undefined).slice(-unlistedPeersMax);
  }

  /** Announcements are kept in memory only, and are not passed on: see `addresses/announcements.ts`. */
  setAnnounced(nodeId: NodeId, announced: Announced | undefined): void {
    if (announced === undefined) this.#announced.delete(nodeId);
    else this.#announced.set(nodeId, announced);
    this.#current = this.#build(this.epoch);
    for (const listener of this.#addressListeners) listener();
  }

  /** `listener` is called after `setAnnounced`, which changes no record and is not reported to `onChange`. */
  onAnnounced(listener: () => void): void {
    this.#addressListeners.push(listener);
  }

  /** See `NodeRecord.stay`. 0 for an initial member that was never wiped. */
  membershipOf(nodeId: MapNode['nodeId']): number {
    return this.#nodes.get(nodeId)?.record.stay ?? 0;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Merges the newer records, which may arrive in any order and from any node. Returns whether there were any. */
  merge({ nodes, partitions, splits = [], replication, revocations }: MapChange): boolean {
    const newerNodes = mergeNewer(this.#nodes, ({ nodeId }) => nodeId, nodes);
    const newerPartitions = mergeNewer(this.#partitions, ({ id }) => id, partitions);
    const newerSplits = mergeNewer(this.#splits, ({ child }) => child, splits);
    if (newerSplits > 0) this.#sortSplits();
    const isNewFactor = replication !== undefined && replication.revision > (this.#replication?.revision ?? 0);
    if (isNewFactor) this.#replication = replication;
    const isNewList = revocations !== undefined && revocations.revision > (this.#revocations?.revision ?? 0);
    if (isNewList) this.#revocations = revocations;
    if (newerNodes === 0 && newerPartitions === 0 && newerSplits === 0 && !isNewFactor && !isNewList) return false;
    const revisions = [
      newerNodes,
      newerPartitions,
      newerSplits,
      replication?.revision ?? 0,
      revocations?.revision ?? 0,
    ];
    this.#changed(Math.max(this.epoch, ...revisions));
    return true;
  }

  /**
   * All records with a revision above `epoch`. The replication factor is always included: an epoch does not prove that
   * a node has it, because a version that did not know the record may have skipped it and stored the later epoch.
   */
  changesSince(epoch: number): MapChange {
    const isNewer = ({ revision }: Revised<unknown>): boolean => revision > epoch;
    return {
      nodes: [...this.#nodes.values()].filter(isNewer),
      partitions: [...this.#partitions.values()].filter(isNewer),
      ...(this.#splits.size > 0 && { splits: [...this.#splits.values()].filter(isNewer) }),
      ...(this.#replication && { replication: this.#replication }),
      ...(this.#revocations && isNewer(this.#revocations) && { revocations: this.#revocations }),
    };
  }

  #sortSplits(): void {
    const sorted = [...this.#splits.values()].map(({ record }) => record).sort(byChild);
    this.#sortedSplits = sorted.filter(({ phase }) => phase !== 'abandoned');
    this.#abandoned = sorted.filter(({ phase }) => phase === 'abandoned');
  }

  #changed(epoch: number): void {
    this.#current = this.#build(epoch);
    for (const listener of this.#listeners) listener();
  }

  #build(epoch: number): PartitionMap {
    const initial = this.initial;
    const nodeIds = new Set([...initial.nodes.map(({ nodeId }) => nodeId), ...this.#nodes.keys()]);
    const nodes = [...nodeIds].toSorted(compareText).flatMap((nodeId): MapNode[] => {
      const [node, announced] = [this.recorded(nodeId), this.#announced.get(nodeId)];
      if (node === undefined) return [];
      if (announced === undefined || haveSameAddresses(node, announced)) return [node];
      return [{ ...node, http: announced.http, peer: announced.peer }];
    });
    const current = (partition: PartitionDescriptor): PartitionDescriptor => {
      const record = this.#partitions.get(partition.id)?.record;
      if (record === undefined) return partition;
      const { epoch: own, incarnation: generation, replicas, preferredLeader } = record;
      return { ...partition, epoch: own, generation, replicas, preferredLeader };
    };
    const isForming = ({ child, phase }: SplitRecord): boolean => phase === 'copy' && !this.#handedOver.has(child);
    const children = this.splits.filter((split) => !isForming(split)).map(childOf);
    return createPartitionMap({
      epoch,
      replicationFactor: this.#replication?.record.factor ?? initial.replicationFactor,
      nodes: nodes.map(withTrimmedLabels),
      partitions: narrowed([...initial.partitions, ...children]).map(current),
      forming: this.splits.filter(isForming).map(childOf).map(current),
      metadata: current(initial.metadata),
    });
  }
}

/** Enabling TLS does not move a node, so the scheme is ignored. */
export function haveSameAddresses(one: NodeAddresses, other: NodeAddresses): boolean {
  return one.peer === other.peer && isSameAddress(one.http, other.http);
}

/** Safety: the bootstrap map keeps its labels as they are, because the initial voters were derived from them. */
function withTrimmedLabels(node: MapNode): MapNode {
  if (Object.values(node.labels).every((value) => value === value.trim())) return node;
  const present = Object.entries(trimmedLabels(node.labels)).filter(([, value]) => value !== '');
  return { ...node, labels: Object.fromEntries(present) };
}

function byChild(one: SplitRecord, other: SplitRecord): number {
  return one.child - other.child;
}

/** Returns the highest revision that was merged, or 0 if no record was newer. */
function mergeNewer<Id, Record>(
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
