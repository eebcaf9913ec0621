/**
 * Watches whether replication works: on this node's links, and to the followers of the groups that it leads. It adds
 * its findings to the node's status report, and exchanges them with the peers. It wakes no quiesced group.
 */
import type { Clock } from '../../base/clock.ts';
import type { ReplicaStatus } from '../admin/status-types.ts';
import { TroubleNotices, type LaggingReplicas, type Trouble } from '../admin/trouble-notices.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import type { Replica } from '../replica/replica.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { Configuration, ProgressStatus, ReplicaId } from '../../core/raft/types.ts';
import { FollowerPace, sampleMs } from './follower-pace.ts';
import type { HostedReplicas } from './hosted-replicas.ts';
import type { PeerLiveness } from './peer-liveness.ts';

export interface ReplicationWatchOptions {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'partition'>;
  readonly replicas: Pick<HostedReplicas, 'all' | 'replica'>;
  readonly quarantined: () => readonly PartitionId[];
  readonly peers: Pick<PeerLiveness, 'members' | 'leaving'>;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'linked'>;
  readonly clock: Pick<Clock, 'after'>;
  /** The longest election timeout. */
  readonly electionMs: number;
}

/** The voters that a local replica leads in one term. */
interface LedVoters {
  readonly term: number;
  readonly paces: Map<ReplicaId, FollowerPace>;
  /** At the last sample, the group was quiesced and no voter lagged. That holds until it wakes. */
  isAtRest: boolean;
}

export class ReplicationWatch {
  readonly notices: TroubleNotices;
  readonly #options: ReplicationWatchOptions;
  readonly #led = new WeakMap<Replica, LedVoters>();
  /** How long each link has been down. A peer is absent until it has been linked. */
  readonly #downMs = new Map<NodeId, number>();
  #runningMs = 0;
  #lagging: readonly LaggingReplicas[] = [];
  #cancel: () => void = () => undefined;

  constructor(options: ReplicationWatchOptions) {
    this.#options = options;
    this.notices = new TroubleNotices(options.transport);
  }

  start(): void {
    this.#cancel = this.#options.clock.after(sampleMs, () => {
      this.#sample();
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
  }

  /** A returning node learns that it lags before it gets its first entries, so that it is not ready in between. */
  peerChanged(peer: NodeId): void {
    this.notices.peerChanged(peer);
    if (this.#options.transport.linked(peer)) this.#downMs.set(peer, 0);
    if (this.#options.peers.members.includes(peer)) this.#tell([peer]);
  }

  /** What this node and its peers have found. A peer's findings count only while they can be withdrawn. */
  troubles(): ReadonlyMap<NodeId, Trouble> {
    const { nodeId, transport } = this.#options;
    const received = [...this.notices.received].filter(([peer]) => transport.linked(peer));
    return new Map([[nodeId, { unlinked: [], lagging: this.#lagging }], ...received]);
  }

  /**
   * Whether the link to a leader is down, and no election has replaced that leader in the time that one takes. Without
   * that wait, the failure of one node would make all others unready.
   */
  isCutOffFrom(leader: NodeId): boolean {
    const { nodeId, transport, electionMs } = this.#options;
    return leader !== nodeId && !transport.linked(leader) && (this.#downMs.get(leader) ?? Infinity) > 2 * electionMs;
  }

  /**
   * The partitions whose leaders say that this node lags, which makes it unready. None while a follower of this node
   * lags too: when nodes lag behind each other, the cluster is overloaded, and must not lose all of them to its load
   * balancer. Lag therefore makes a node unready only if it leaves another one ready.
   */
  laggingHere(): readonly PartitionId[] {
    const { nodeId, replicas, transport } = this.#options;
    if (this.#lagging.some((follower) => follower.nodeId !== nodeId && transport.linked(follower.nodeId))) return [];
    return [...this.notices.received].flatMap(([sender, { lagging }]) => {
      const partitions = lagging.find((follower) => follower.nodeId === nodeId)?.partitions ?? [];
      return partitions.filter((partition) => replicas.replica(partition)?.leader()?.nodeId === sender);
    });
  }

  /** Whether the link has been down for a while, and is not just coming up or late after a pause of this node. */
  isAway(peer: NodeId): boolean {
    return (this.#downMs.get(peer) ?? this.#runningMs) > this.#options.electionMs;
  }

  /** The nodes through which a member may be reached. None once all have lost it. */
  detoursTo(peer: NodeId): readonly NodeId[] {
    const { peers, transport } = this.#options;
    if (!peers.members.includes(peer)) return [];
    const hasLost = (via: NodeId): boolean => this.notices.received.get(via)?.unlinked.includes(peer) === true;
    return peers.members.filter(
      (via) => via !== peer && transport.linked(via) && !peers.leaving.has(via) && !hasLost(via),
    );
  }

  /** Adds the findings to the reports of running replicas. */
  annotate(reports: readonly ReplicaStatus[]): ReplicaStatus[] {
    const { replicas, peers, transport } = this.#options;
    const down = peers.members.filter((peer) => !transport.linked(peer));
    return reports.map((report) => {
      const replica = replicas.replica(report.partition);
      if (replica === undefined) return report;
      const voters = down.length === 0 ? [] : nodesOf(replica, votersOf(replica.status().configuration));
      const unlinked = voters.filter((voter) => down.includes(voter));
      return {
        ...report,
        ...(report.role === 'leader' && this.#leaderFindings(replica)),
        ...(unlinked.length > 0 && { unlinked }),
        ...(replica.isUnverified && { unverified: true }),
      };
    });
  }

  #leaderFindings(replica: Replica): Pick<ReplicaStatus, 'voters' | 'outgoingVoters' | 'lagging' | 'unconfirmed'> {
    const { term, commitIndex, configuration, progress } = replica.status();
    const { paces } = this.#votersLedBy(replica, term);
    const lagging: NodeId[] = [];
    const unconfirmed: NodeId[] = [];
    for (const follower of votersAmong(progress, configuration)) {
      const nodeId = replica.hostOf(follower.replicaId);
      if (nodeId === undefined) continue;
      const pace = (paces.get(follower.replicaId) ?? new FollowerPace()).at(follower, commitIndex);
      if (pace === 'lagging' || this.#options.peers.leaving.has(nodeId)) lagging.push(nodeId);
      else if (pace === 'unconfirmed') unconfirmed.push(nodeId);
    }
    return {
      voters: nodesOf(replica, configuration.voters),
      ...(configuration.votersOutgoing.length > 0 && {
        outgoingVoters: nodesOf(replica, configuration.votersOutgoing),
      }),
      ...(lagging.length > 0 && { lagging }),
      ...(unconfirmed.length > 0 && { unconfirmed }),
    };
  }

  #sample(): void {
    const { nodeId, map, replicas, quarantined, peers, transport } = this.#options;
    this.#runningMs += sampleMs;
    for (const peer of peers.members) {
      const downMs = this.#downMs.get(peer);
      if (transport.linked(peer)) this.#downMs.set(peer, 0);
      else if (downMs !== undefined) this.#downMs.set(peer, downMs + sampleMs);
    }
    const lagging = new Map<NodeId, PartitionId[]>();
    const add = (node: NodeId, partition: PartitionId): void => {
      // The child of a split is not in the map while it is being filled, and serves no client.
      if (map.partition(partition) === undefined) return;
      lagging.getOrInsert(node, []).push(partition);
    };
    for (const partition of quarantined()) add(nodeId, partition);
    for (const replica of replicas.all()) {
      if (!replica.leads || (replica.isQuiesced && this.#led.get(replica)?.isAtRest === true)) continue;
      for (const follower of this.#sampleVoters(replica)) add(follower, replica.partition);
    }
    this.#lagging = Array.from(lagging, ([node, partitions]) => ({ nodeId: node, partitions }));
    this.#tell(peers.members);
  }

  /** Returns the nodes of the voters that lag. A learner is expected to, and is in no quorum. */
  #sampleVoters(replica: Replica): readonly NodeId[] {
    const { term, quiesced, commitIndex, configuration, progress } = replica.status();
    const led = this.#votersLedBy(replica, term);
    const { paces } = led;
    const lagging: NodeId[] = [];
    for (const follower of votersAmong(progress, configuration)) {
      const nodeId = replica.hostOf(follower.replicaId);
      if (nodeId === undefined) continue;
      const pace = paces.getOrInsertComputed(follower.replicaId, () => new FollowerPace());
      pace.sample(follower, { commitIndex, isAway: this.isAway(nodeId) });
      if (pace.at(follower, commitIndex) === 'lagging') lagging.push(nodeId);
    }
    led.isAtRest = quiesced && lagging.length === 0;
    return lagging;
  }

  #votersLedBy(replica: Replica, term: number): LedVoters {
    const known = this.#led.get(replica);
    if (known?.term === term) return known;
    const led = { term, paces: new Map<ReplicaId, FollowerPace>(), isAtRest: false };
    this.#led.set(replica, led);
    return led;
  }

  #tell(receivers: readonly NodeId[]): void {
    const { nodeId, peers, transport } = this.#options;
    const unlinked = peers.members.filter((peer) => this.isAway(peer));
    // The others need not hear of each group in which a node that is down falls behind.
    const reachable = this.#lagging.filter((one) => one.nodeId === nodeId || transport.linked(one.nodeId));
    for (const peer of receivers) {
      const lagging = this.#lagging.filter((one) => one.nodeId === peer || reachable.includes(one));
      this.notices.tell(peer, { unlinked, lagging });
    }
  }
}

function votersOf({ voters, votersOutgoing }: Configuration): readonly ReplicaId[] {
  return [...new Set([...voters, ...votersOutgoing])];
}

function votersAmong(progress: readonly ProgressStatus[], { learners }: Configuration): readonly ProgressStatus[] {
  return learners.length === 0 ? progress : progress.filter(({ replicaId }) => !learners.includes(replicaId));
}

function nodesOf(replica: Replica, members: readonly ReplicaId[]): NodeId[] {
  return members.flatMap((member) => replica.hostOf(member) ?? []);
}
