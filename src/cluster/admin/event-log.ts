/**
 * The recent events that this node has observed, kept in memory. Several nodes observe each event, so it outlives the
 * restart of any one of them. `events.ts` merges their observations.
 */
import { describeAbandoned } from '../../api/texts/abandoned-splits.ts';
import type { Clock } from '../../base/clock.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LiveMap } from '../map/live-map.ts';
import { allGroups } from '../map/partition-map.ts';
import type { NodeStanding } from '../map/records.ts';
import { trimEvents, type Observation } from './events.ts';

const standingDetails: Readonly<Record<NodeStanding, string>> = {
  joining: 'is joining the cluster',
  up: 'joined the cluster',
  draining: 'is draining',
  removed: 'was removed from the cluster',
};

/** Nodes reconnect when they bootstrap or join. A connection that returns within this time is no outage. */
const reconnectMsMax = 2000;

interface LostPeer {
  readonly loss: Observation;
  /** The peer has refused a connection, so its process had ended. */
  isGone: boolean;
}

export interface EventLogPorts {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly clock: Pick<Clock, 'wallMs'>;
  /** Called for each `election` event. */
  readonly onElection?: ((partition: PartitionId, leader: LeaderHint) => void) | undefined;
}

export class EventLog {
  readonly #nodeId: NodeId;
  readonly #map: LiveMap;
  readonly #clock: Pick<Clock, 'wallMs'>;
  readonly #onElection: EventLogPorts['onElection'];
  /** Oldest first. */
  #observations: Observation[] = [];
  /** The newest term in which this node has known a leader. */
  readonly #terms = new Map<PartitionId, number>();
  readonly #lostPeers = new Map<NodeId, LostPeer>();
  /** The peers whose last hello had no cluster id. */
  readonly #newcomers = new Set<NodeId>();
  #groups: readonly PartitionDescriptor[];
  #nodes: LiveMap['nodes'];
  #splits: LiveMap['splits'];

  constructor({ nodeId, map, clock, onElection }: EventLogPorts) {
    this.#nodeId = nodeId;
    this.#map = map;
    this.#clock = clock;
    this.#onElection = onElection;
    this.#groups = allGroups(map);
    this.#nodes = map.nodes;
    this.#splits = map.splits;
    map.onChange(() => {
      this.#recordMembers();
      this.#recordMoves();
      this.#recordSplits();
    });
  }

  /** The newest observations, oldest first. `limit` is at least 1. */
  recent(limit: number): readonly Observation[] {
    return this.#observations.slice(-limit);
  }

  /** The peers that have been unreachable at any time since `wallMs`. */
  lostSince(wallMs: number): NodeId[] {
    const lost = [...this.#lostPeers].filter(([node, peer]) => this.#isExpected(node) && this.#isOutage(peer));
    const returned = this.#observations.filter(({ type, atMs }) => type === 'node_up' && atMs >= wallMs);
    return [...new Set([...lost.map(([node]) => node), ...returned.flatMap(({ node }) => node ?? [])])];
  }

  /** `replica` is the local one, or undefined if it has just ended. */
  leaderChanged(partition: PartitionId, replica: { leader(): LeaderHint | undefined } | undefined): void {
    if (replica === undefined) this.#terms.delete(partition);
    const leader = replica?.leader();
    const knownTerm = this.#terms.get(partition);
    if (leader === undefined || leader.term <= (knownTerm ?? 0)) return;
    const { nodeId: node, term } = leader;
    this.#terms.set(partition, term);
    // The first leader that a follower hears from may have been elected long before.
    if (knownTerm === undefined && node !== this.#nodeId) return;
    const detail = `${node} became the leader of partition ${partition} in term ${term}`;
    this.#record({ id: `election ${partition} ${term}`, type: 'election', partition, node, detail });
    this.#onElection?.(partition, leader);
  }

  peerHello(node: NodeId, clusterId: string | undefined): void {
    if (clusterId === undefined) this.#newcomers.add(node);
    else this.#newcomers.delete(node);
  }

  peerDown(node: NodeId): void {
    // A node that has joined closes its port and reopens it as a member. The map may list it as up before that.
    if (this.#newcomers.has(node) || !this.#isExpected(node)) return;
    const loss = this.#record({ type: 'node_down', node, detail: `${node} became unreachable` });
    this.#lostPeers.set(node, { loss, isGone: false });
  }

  peerRefused(node: NodeId): void {
    const lost = this.#lostPeers.get(node);
    if (lost !== undefined) lost.isGone = true;
  }

  peerUp(node: NodeId): void {
    const lost = this.#lostPeers.get(node);
    if (lost === undefined) return;
    this.#lostPeers.delete(node);
    if (this.#isOutage(lost)) {
      this.#record({ type: 'node_up', node, detail: `${node} is reachable again` });
    } else {
      this.#observations = this.#observations.filter((observation) => observation !== lost.loss);
    }
  }

  /** Connections to joining and removed nodes come and go as part of the change. */
  #isExpected(node: NodeId): boolean {
    const standing = this.#map.node(node)?.standing;
    return standing === 'up' || standing === 'draining';
  }

  #isOutage({ loss, isGone }: LostPeer): boolean {
    return isGone || this.#clock.wallMs() - loss.atMs > reconnectMsMax;
  }

  #recordMembers(): void {
    const before = new Map(this.#nodes.map(({ nodeId, standing }) => [nodeId, standing]));
    this.#nodes = this.#map.nodes;
    for (const { record, revision } of this.#map.changesSince(0).nodes) {
      const { nodeId: node, standing } = record;
      if (before.get(node) === standing) continue;
      const isCancel = before.get(node) === 'draining' && standing === 'up';
      const detail = isCancel ? `the drain of ${node} was cancelled` : `${node} ${standingDetails[standing]}`;
      this.#record({ id: `member ${node} ${revision}`, type: 'member', node, detail });
    }
  }

  #recordMoves(): void {
    for (const before of this.#groups) {
      const after = this.#map.partition(before.id);
      if (after === undefined || after.epoch === before.epoch) continue;
      const [added, removed] = [nodesOnlyIn(after, before), nodesOnlyIn(before, after)];
      if (added.length + removed.length === 0) continue;
      const { id: partition, epoch } = after;
      const detail = `partition ${partition} ${moveDetail(removed.join(', '), added.join(', '))}`;
      this.#record({ id: `move ${partition} ${epoch}`, type: 'move', partition, node: added[0] ?? removed[0], detail });
    }
    this.#groups = allGroups(this.#map);
  }

  #recordSplits(): void {
    const before = new Map(this.#splits.map(({ child, phase }) => [child, phase]));
    this.#splits = this.#map.splits;
    for (const { parent: partition, child, phase } of this.#splits) {
      const isSeen = before.has(child) ? before.get(child) !== 'done' && phase === 'done' : phase === 'copy';
      if (!isSeen) continue;
      const detail = `partition ${partition} ${phase === 'done' ? 'has split off' : 'began to split off'} partition ${child}`;
      this.#record({ id: `split ${child} ${phase}`, type: 'split', partition, detail });
    }
    for (const { parent: partition, child, cause } of this.#map.abandoned) {
      // A node that joins also learns of splits that ended long ago.
      if (!before.has(child)) continue;
      const detail = describeAbandoned({ partition, child, cause });
      this.#record({ id: `split ${child} abandoned`, type: 'split', partition, detail });
    }
  }

  #record(event: Omit<Observation, 'atMs'>): Observation {
    const observation = { ...event, atMs: Math.floor(this.#clock.wallMs()) };
    this.#observations.push(observation);
    trimEvents(this.#observations);
    return observation;
  }
}

function nodesOnlyIn(one: PartitionDescriptor, other: PartitionDescriptor): NodeId[] {
  const ids = new Set(other.replicas.map(({ replicaId }) => replicaId));
  return one.replicas.filter(({ replicaId }) => !ids.has(replicaId)).map(({ nodeId }) => nodeId);
}

function moveDetail(from: string, to: string): string {
  if (from === '') return `gained a replica on ${to}`;
  if (to === '') return `dropped its replica on ${from}`;
  return from === to ? `rebuilt its replica on ${to}` : `moved from ${from} to ${to}`;
}
