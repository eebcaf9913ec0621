/**
 * This node's part in keeping leaders off unfit nodes (`cluster/fitness/leader-fitness.ts`). It reports the
 * leaderships that it loses, and while it is unfit itself, it transfers those that it holds or wins.
 */
import type { Clock } from '../../base/clock.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import type { LeaderFitness } from '../fitness/leader-fitness.ts';
import { preferredNodes } from '../controller/leaders/leader-zones.ts';
import type { Replica } from '../replica/replica.ts';
import { preferredLagMax } from '../replica/transferee.ts';
import type { Config } from '../../config/config.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { HostedReplicas } from './hosted-replicas.ts';
import type { PeerLiveness } from './peer-liveness.ts';

export interface OwnLeadershipsOptions {
  readonly nodeId: NodeId;
  readonly config: Pick<Config, 'raft' | 'placement'>;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly transport: Pick<Transport, 'connected' | 'roundTripMs'>;
  readonly replicas: Pick<HostedReplicas, 'replica'>;
  readonly peers: Pick<PeerLiveness, 'members' | 'leaving' | 'disconnected'>;
  readonly fitness: Pick<LeaderFitness, 'unfit' | 'hasThinLink' | 'ownIncident'>;
}

/** Times are on the monotonic clock. */
interface Tenure {
  /** Losing the leadership counts as an incident from this time on. */
  readonly establishedAt: number;
  /** No transfer is attempted before this time. */
  keptUntil: number;
  lastTransferee?: NodeId;
}

interface Shedding {
  readonly excluded: readonly NodeId[];
  readonly preferred: ReadonlySet<NodeId>;
  /** Extra time for each transfer. */
  readonly drainMs: number;
}

/** Campaigns that overlap can depose a healthy leader soon after its election. A transferee has no rival. */
const establishedMs = 2000;
/** A failed transfer has paused the partition's writes for an election timeout. */
const retryMs = 10_000;
/** A transfer to an unfit node was an operator's choice, or the only one. It is not undone at once. */
const keepTransferredMs = 60_000;
/** A transferee that has not won by then was elected for another reason. */
const transferMsMax = 5000;
/** On a thin link, the transferee has caught up only once the queued messages have arrived. */
const thinLinkDrainMs = 15_000;
const transfersPerCheckMax = 256;

export class OwnLeaderships {
  readonly #options: OwnLeadershipsOptions;
  readonly #tenures = new Map<PartitionId, Tenure>();
  /** When a leader last told this node to take over. */
  readonly #offeredAt = new Map<PartitionId, number>();

  constructor(options: OwnLeadershipsOptions) {
    this.#options = options;
  }

  /** The partition's leader is transferring its leadership to this node. */
  offered(partition: PartitionId): void {
    this.#offeredAt.set(partition, this.#options.clock.monotonicMs());
  }

  leaderChanged(partition: PartitionId): void {
    const { nodeId, config, replicas, fitness, clock } = this.#options;
    const now = clock.monotonicMs();
    const replica = replicas.replica(partition);
    if (replica?.leads === true) {
      const wasOffered = now < (this.#offeredAt.get(partition) ?? -Infinity) + transferMsMax;
      this.#offeredAt.delete(partition);
      this.#tenures.set(partition, {
        establishedAt: wasOffered ? now : now + establishedMs,
        keptUntil: wasOffered && fitness.unfit.has(nodeId) ? now + keepTransferredMs : now,
      });
      return;
    }
    const tenure = this.#tenures.get(partition);
    this.#tenures.delete(partition);
    if (replica === undefined || tenure === undefined || now < tenure.establishedAt) return;
    const electionMs = config.raft.electionTicksMin * config.raft.tickMs;
    if (this.#shouldHaveKept(replica)) fitness.ownIncident('loses_leaderships', electionMs);
  }

  /** Call about once per second. A transfer restarts the copy of a move or split, which might never end here. */
  shedIfUnfit(): void {
    const { nodeId, map, config, replicas, peers, fitness, clock } = this.#options;
    if (!fitness.unfit.has(nodeId)) return;
    const excluded = [...fitness.unfit, ...peers.leaving, ...peers.disconnected()];
    const preferred = preferredNodes(map, config.placement.leaderZones);
    const now = clock.monotonicMs();
    const drainMs = fitness.hasThinLink(nodeId) ? thinLinkDrainMs : 0;
    let transfers = 0;
    for (const [partition, tenure] of this.#tenures) {
      const replica = replicas.replica(partition);
      if (replica === undefined || now < tenure.keptUntil) continue;
      if (this.#maybeTransfer(replica, tenure, { excluded, preferred, drainMs })) transfers += 1;
      if (transfers === transfersPerCheckMax) return;
    }
  }

  #maybeTransfer(replica: Replica, tenure: Tenure, { excluded, preferred, drainMs }: Shedding): boolean {
    const { config, transport, clock } = this.#options;
    const { progress, commitIndex } = replica.status();
    const lagging = progress.filter(({ matchIndex }) => commitIndex - matchIndex > preferredLagMax);
    const unsuitable = [...excluded, ...lagging.flatMap(({ replicaId }) => replica.hostOf(replicaId) ?? [])];
    const untried = replica.leadership.successor(new Set(unsuitable.concat(tenure.lastTransferee ?? [])), preferred);
    const successor = untried.type === 'found' ? untried : replica.leadership.successor(new Set(unsuitable));
    if (successor.type !== 'found') return false;
    tenure.keptUntil = clock.monotonicMs() + drainMs + retryMs;
    tenure.lastTransferee = successor.nodeId;
    // A slow node may need longer than an election timeout just to learn that the transferee has caught up.
    const extraTicks = Math.floor((drainMs + (transport.roundTripMs(successor.nodeId) ?? 0)) / config.raft.tickMs);
    replica.leadership.transfer(successor.nodeId, extraTicks);
    return true;
  }

  /** A leader is not at fault if it was asked to transfer, was removed, or had no quorum to connect to. */
  #shouldHaveKept(replica: Replica): boolean {
    const { voters } = replica.configuration().configuration;
    if (replica.leadership.wasAskedToTransfer || !voters.includes(replica.replicaId)) return false;
    const { peers, transport } = this.#options;
    // A link that is only overdue is no excuse, because the peers see no disconnection that they could record.
    const disconnected = peers.members.filter((peer) => !transport.connected(peer));
    const absent = voters.filter((voter) => disconnected.some((peer) => peer === replica.hostOf(voter)));
    return 2 * absent.length < voters.length;
  }
}
