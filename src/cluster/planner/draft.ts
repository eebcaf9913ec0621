/** The mutable placement during planning, with the loads, quotas, labels and ring proposals that choices depend on. */
import { assert } from '../../base/assert.ts';
import { countsByHost, minority, replicasThatFit } from '../../topology/hosts.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import { textHash } from '../../core/kv/key-hash.ts';
import type { PlanNode, PlanPartition, PlanRequest } from './types.ts';
import { quotasOf } from './quotas.ts';
import { buildRing, compareText, replicasFor, type Ring } from '../placement/ring.ts';

/** An index into `Draft.nodes`. Indexes are used because a large plan compares millions of pairs of nodes. */
export type NodeIndex = number;

export interface DraftPartition {
  readonly id: PartitionId;
  /** The initial holders, except for leaving nodes. */
  readonly before: readonly NodeIndex[];
  /** The planned holders, without duplicates. */
  readonly holders: readonly NodeIndex[];
  /** The initial holders that must give the partition up, sorted. */
  readonly leaving: readonly NodeId[];
}

export interface DraftMove {
  readonly from: NodeIndex;
  readonly to: NodeIndex;
}

/** How many replicas a node should hold. */
export interface Quota {
  /** Usually fractional. */
  readonly quota: number;
  /** The quota rounded down and up. */
  readonly least: number;
  readonly most: number;
}

interface MutableDraftPartition extends DraftPartition {
  readonly holders: NodeIndex[];
  proposed: readonly NodeIndex[] | undefined;
}

/** Exceeds any replica count, so one more shared zone outweighs any number of shared hosts. */
const zoneWeight = 4096;
/** A replica too many on a host outweighs any number of shared zones. */
const crowdWeight = zoneWeight ** 2;
/** The tolerance for floating-point error when quotas are compared. */
const roundingMax = 1e-6;

export class Draft {
  /** The nodes that are not leaving, sorted by node id. */
  readonly nodes: readonly PlanNode[];
  /** The nodes that may receive and give up replicas. */
  readonly takers: readonly NodeIndex[];
  /** `takers`, grouped by zone and host. The nodes of a group have the same label sharing with any partition. */
  readonly takersByLabels: readonly (readonly NodeIndex[])[];
  /** Sorted by id. */
  readonly partitions: readonly DraftPartition[];
  readonly replicationFactor: number;
  /** Infinity if there is no limit. */
  readonly perHostMax: number;
  /** The host labels of all nodes, including those that leave. */
  readonly #hostLabels: ReadonlyMap<NodeId, string | undefined>;
  readonly #loads: Int32Array;
  readonly #loadsBefore: Int32Array;
  readonly #touched: readonly DraftPartition[][];
  readonly #quotas: readonly Quota[];
  readonly #takes: readonly boolean[];
  readonly #zones: Int32Array;
  readonly #hosts: Int32Array;
  readonly #labels: Int32Array;
  readonly #held: readonly Set<DraftPartition>[];
  readonly #indexes: ReadonlyMap<NodeId, NodeIndex>;
  readonly #virtualNodes: number;
  #ring: Ring | undefined;

  constructor({ nodes, partitions, replicationFactor, perHostMax = Infinity, virtualNodes }: PlanRequest) {
    this.perHostMax = perHostMax;
    this.#hostLabels = new Map(nodes.map(({ nodeId, labels }) => [nodeId, labels['host']]));
    this.replicationFactor = replicationFactor;
    this.#virtualNodes = virtualNodes;
    this.nodes = nodes
      .filter(({ standing }) => standing !== 'leaves')
      .toSorted((a, b) => compareText(a.nodeId, b.nodeId));
    this.#indexes = new Map(this.nodes.map(({ nodeId }, node) => [nodeId, node]));
    assert(this.#indexes.size === this.nodes.length, 'a node is listed twice');
    this.#takes = this.nodes.map(({ standing }) => standing === 'takes');
    this.takers = [...this.nodes.keys()].filter((node) => this.takes(node));
    this.#zones = numbered(this.nodes.map(({ labels }) => labels['zone']));
    this.#hosts = numbered(this.nodes.map(({ labels }) => labels['host']));
    this.takersByLabels = this.#groupByLabels();
    this.#labels = new Int32Array(this.nodes.length);
    for (const [labels, indexes] of this.takersByLabels.entries())
      for (const node of indexes) this.#labels[node] = labels;
    this.#held = this.nodes.map(() => new Set());
    this.#loads = new Int32Array(this.nodes.length);
    this.#touched = this.nodes.map(() => []);
    this.partitions = partitions.toSorted((a, b) => a.id - b.id).map((partition) => this.#createEntry(partition));
    this.#loadsBefore = this.#loads.slice();
    this.#quotas = this.#computeQuotas();
  }

  takes(node: NodeIndex): boolean {
    return this.#takes[node] === true;
  }

  /** The index of this taker's group in `takersByLabels`. */
  labels(node: NodeIndex): number {
    return this.#labels[node] ?? 0;
  }

  load(node: NodeIndex): number {
    return this.#loads[node] ?? 0;
  }

  loadBefore(node: NodeIndex): number {
    return this.#loadsBefore[node] ?? 0;
  }

  /** The node's load minus its quota. */
  excess(node: NodeIndex): number {
    return this.load(node) - this.quotaOf(node).quota;
  }

  quotaOf(node: NodeIndex): Quota {
    return this.#quotas[node] ?? zeroQuota;
  }

  /** Whether the step lowers the sum of squared differences between loads and quotas. */
  improvesBalance({ from, to }: DraftMove): boolean {
    return this.excess(from) - this.excess(to) > 1 + roundingMax;
  }

  /**
   * An append-only log with an entry whenever the node receives a partition, or the other holders of one of its
   * partitions change. Cached results about the node stay valid, except for these partitions and those it has lost.
   */
  touched(node: NodeIndex): readonly DraftPartition[] {
    return this.#touched[node] ?? [];
  }

  heldBy(node: NodeIndex): ReadonlySet<DraftPartition> {
    return this.#held[node] ?? new Set();
  }

  /**
   * The label sharing: how many of the partition's other holders share the node's zone, then its host, as one number
   * (compare `labelSharing` in `ring.ts`). Exceeding `perHostMax` outweighs both. The holder `without` is ignored.
   */
  sharing({ holders }: DraftPartition, node: NodeIndex, without = node): number {
    const zone = this.#zones[node];
    const host = this.#hosts[node];
    let shared = 0;
    let onHost = 0;
    for (const other of holders) {
      if (other === without || other === node) continue;
      if (zone !== unlabelled && this.#zones[other] === zone) shared += zoneWeight;
      if (host !== unlabelled && this.#hosts[other] === host) onHost += 1;
    }
    return shared + onHost + (onHost >= this.perHostMax ? crowdWeight : 0);
  }

  /** Whether the node's host has `perHostMax` replicas of the partition on other nodes. */
  isCrowded(partition: DraftPartition, node: NodeIndex): boolean {
    return this.perHostMax !== Infinity && this.sharing(partition, node) >= crowdWeight;
  }

  /** Whether one zone has more of these nodes than a partition can lose. A node without the label is in no zone. */
  dependsOnZone(nodes: readonly NodeIndex[]): boolean {
    const perZoneMax = minority(this.replicationFactor);
    if (perZoneMax === 0) return false;
    const zones = nodes.map((node) => this.#zones[node]);
    return zones.some((zone) => zone !== unlabelled && zones.filter((other) => other === zone).length > perZoneMax);
  }

  sharesHost(one: NodeIndex, other: NodeIndex): boolean {
    return this.#hosts[one] !== unlabelled && this.#hosts[one] === this.#hosts[other];
  }

  /** A node without the label has a host of its own. */
  hostOf(nodeId: NodeId): string {
    const label = this.#hostLabels.get(nodeId);
    return label === undefined ? `node ${nodeId}` : `host ${label}`;
  }

  namesOf(indexes: readonly NodeIndex[]): NodeId[] {
    return indexes.toSorted((a, b) => a - b).flatMap((node) => this.nodes[node]?.nodeId ?? []);
  }

  /** The most of these nodes that share a host. */
  mostOnOneHost(nodeIds: readonly NodeId[]): number {
    return countsByHost(nodeIds.map((nodeId) => this.hostOf(nodeId)))[0] ?? 0;
  }

  sharesMore(partition: DraftPartition, { from, to }: DraftMove): boolean {
    // Most destinations share no label, and then the current sharing need not be computed.
    const shared = this.sharing(partition, to, from);
    return shared > 0 && shared > this.sharing(partition, from);
  }

  /** Negative if the step reduces the partition's label sharing. */
  sharingChange(partition: DraftPartition, { from, to }: DraftMove): number {
    return this.sharing(partition, to, from) - this.sharing(partition, from);
  }

  /** The takers that the ring proposes for the partition, in order of preference. Computed lazily. */
  proposed(partition: DraftPartition): readonly NodeIndex[] {
    const entry = partition as MutableDraftPartition;
    entry.proposed ??= replicasFor(this.#lazyRing(), textHash(`partition ${entry.id}`), this.replicationFactor).map(
      ({ nodeId }) => this.#indexes.get(nodeId) as NodeIndex,
    );
    return entry.proposed;
  }

  add(partition: DraftPartition, to: NodeIndex): void {
    assert(this.takes(to) && !partition.holders.includes(to), () => `partition ${partition.id} cannot go to ${to}`);
    (partition as MutableDraftPartition).holders.push(to);
    this.#count(partition, to);
    this.#touch(partition);
  }

  drop(partition: DraftPartition, from: NodeIndex): void {
    const at = partition.holders.indexOf(from);
    assert(this.takes(from) && at !== -1, () => `partition ${partition.id} cannot leave ${from}`);
    (partition as MutableDraftPartition).holders.splice(at, 1);
    this.#held[from]?.delete(partition);
    this.#loads[from] = this.load(from) - 1;
    this.#touch(partition);
  }

  move(partition: DraftPartition, { from, to }: DraftMove): void {
    this.drop(partition, from);
    this.add(partition, to);
  }

  place(partition: DraftPartition, holders: readonly NodeIndex[]): void {
    for (const from of partition.holders.filter((node) => !holders.includes(node))) this.drop(partition, from);
    for (const to of holders.filter((node) => !partition.holders.includes(node))) this.add(partition, to);
  }

  #groupByLabels(): readonly (readonly NodeIndex[])[] {
    const groups = new Map<string, NodeIndex[]>();
    for (const node of this.takers) {
      const labels = `${this.#zones[node]} ${this.#hosts[node]}`;
      groups.set(labels, [...(groups.get(labels) ?? []), node]);
    }
    return [...groups.values()];
  }

  #createEntry({ id, replicas }: PlanPartition): MutableDraftPartition {
    const held = [...new Set(replicas)].toSorted(compareText);
    const before = held.flatMap((nodeId) => this.#indexes.get(nodeId) ?? []);
    const leaving = held.filter((nodeId) => !this.#indexes.has(nodeId));
    const holders = this.#withoutUnavailableSurplus(before);
    const entry: MutableDraftPartition = { id, before, holders, leaving, proposed: undefined };
    for (const node of holders) this.#count(entry, node);
    return entry;
  }

  /**
   * Surplus replicas on unavailable nodes go first. Keeping them could leave the smaller group without a majority. One
   * stays, though, if the others are on too few hosts without it.
   */
  #withoutUnavailableSurplus(before: readonly NodeIndex[]): NodeIndex[] {
    const fitting = (indexes: readonly NodeIndex[]): number => {
      const hosts = this.namesOf(indexes).map((nodeId) => this.hostOf(nodeId));
      return Math.min(this.replicationFactor, replicasThatFit(hosts, this.perHostMax));
    };
    let holders = [...before];
    for (const node of before) {
      if (holders.length <= this.replicationFactor || this.takes(node)) continue;
      const others = holders.filter((other) => other !== node);
      if (fitting(others) === fitting(holders)) holders = others;
    }
    return holders;
  }

  #count(partition: DraftPartition, node: NodeIndex): void {
    this.#held[node]?.add(partition);
    this.#loads[node] = this.load(node) + 1;
  }

  #touch(partition: DraftPartition): void {
    for (const holder of partition.holders) this.#touched[holder]?.push(partition);
  }

  /** Divides the replicas that the takers will hold among them by weight. */
  #computeQuotas(): readonly Quota[] {
    let total = 0;
    for (const { holders } of this.partitions) {
      const others = holders.filter((node) => !this.takes(node)).length;
      total += Math.min(Math.max(0, this.replicationFactor - others), this.takers.length);
    }
    const weights = this.takers.map((node) => this.nodes[node]?.weight ?? 0);
    const shares = quotasOf({ weights, total, each: this.partitions.length });
    const quotas = new Map(this.takers.map((node, i) => [node, shares[i] ?? 0]));
    return this.nodes.map((_, node) => roundQuota(quotas.get(node) ?? 0));
  }

  #lazyRing(): Ring {
    this.#ring ??= buildRing(
      this.takers.map((node) => this.nodes[node] as PlanNode),
      this.#virtualNodes,
    );
    return this.#ring;
  }
}

function roundQuota(quota: number): Quota {
  return { quota, least: Math.floor(quota + roundingMax), most: Math.ceil(quota - roundingMax) };
}

const zeroQuota = roundQuota(0);
const unlabelled = -1;

/** Equal labels get equal numbers. */
function numbered(labels: readonly (string | undefined)[]): Int32Array {
  const names = [...new Set(labels)];
  return Int32Array.from(labels, (label) => (label === undefined ? unlabelled : names.indexOf(label)));
}
