/**
 * Decides which nodes are unfit to lead: those that keep stalling, disconnecting or losing their leaderships, those
 * that are much slower than their peers, and those with a cut or thin link.
 *
 * Every node keeps its own record of its peers, and sends them the penalties in it. A node is unfit while a majority of
 * the other members penalize it. All nodes therefore reach the same verdict, the unfit one too, and neither a restart
 * nor a change of controller loses it. A node with a bad network penalizes all its peers, but is outvoted. A bad link
 * needs only one witness (`bad-links.ts`). A healthy cluster sends nothing.
 *
 * Safety does not depend on this module. Neither does liveness: an unfit node still campaigns and votes.
 */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { BadLinks, type UnlinkedByPeer } from './bad-links.ts';
import { OwnIncidents } from './own-incidents.ts';
import { incidentRpc, penaltiesRpc } from './leader-fitness-messages.ts';
import { Penalties, type Penalty, type UnfitCause } from './leader-penalties.ts';
import { SlowPeers, type SlownessPorts } from './leader-slowness.ts';

export interface LeaderFitnessPorts extends SlownessPorts {
  readonly transport: Pick<Transport, 'request' | 'connected' | 'linked' | 'isThin' | 'roundTripMs'>;
  /** The other members, and those that have announced their shutdown. */
  readonly peers: { readonly members: readonly NodeId[]; readonly leaving: ReadonlySet<NodeId> };
  readonly unlinkedByPeer: () => UnlinkedByPeer;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
}

/** Nodes stall while they start, and reconnect when they bootstrap or join. Neither is an incident. */
const settleMs = 10_000;
/** A node that loses many leaderships at once reports one incident. */
const reportGapMs = 1000;
/** Penalties are sent when they change, and repeated in case a call was lost. */
const resendEveryMs = 5000;
const callTimeoutMs = 5000;

/** A penalty in some node's record, which ends at a time on the local monotonic clock. */
interface Vote {
  readonly cause: UnfitCause;
  readonly endsAt: number;
}

export class LeaderFitness {
  readonly #ports: LeaderFitnessPorts;
  readonly #penalties: Penalties;
  readonly #slowPeers: SlowPeers;
  readonly #ownIncidents: OwnIncidents;
  readonly #badLinks = new BadLinks();
  /** For each node with a bad link, the penalty of any witness that ends last. */
  readonly #linkVotes = new Map<NodeId, Vote>();
  /** By the penalized node, and then by the node that penalizes it. */
  readonly #votes = new Map<NodeId, Map<NodeId, Vote>>();
  /** When each member, including this node, was first checked. */
  #memberSince: ReadonlyMap<NodeId, number> = new Map();
  readonly #linked = new Set<NodeId>();
  #ownIncidentAt = -Infinity;
  #sendAt = 0;
  #unfit: ReadonlySet<NodeId> = new Set();

  constructor(ports: LeaderFitnessPorts) {
    this.#ports = ports;
    this.#penalties = new Penalties(ports.clock);
    this.#ownIncidents = new OwnIncidents(ports.clock);
    this.#slowPeers = new SlowPeers(ports);
  }

  /** The same object until the verdict changes. */
  get unfit(): ReadonlySet<NodeId> {
    return this.#unfit;
  }

  /** Whether the node is unfit, or this node alone penalizes it. That is reason enough to put off a transfer to it. */
  isSuspect(nodeId: NodeId): boolean {
    return this.#unfit.has(nodeId) || this.#penalties.has(nodeId);
  }

  /** Whether the node is unfit because of a thin link. */
  hasThinLink(nodeId: NodeId): boolean {
    return this.verdicts().some((verdict) => verdict.nodeId === nodeId && verdict.cause === 'thin_link');
  }

  /** The unfit nodes, each with the penalty whose end will leave too few votes against it. */
  verdicts(): Penalty[] {
    const { nodeId: self, peers, clock } = this.#ports;
    const now = clock.monotonicMs();
    const members = [self, ...peers.members];
    const votesMin = Math.floor(peers.members.length / 2) + 1;
    const verdicts = members.flatMap((nodeId) => {
      const votes = [...(this.#votes.get(nodeId) ?? [])].filter(([voter]) => members.includes(voter));
      const deciding = votes.map(([, vote]) => vote).toSorted((one, other) => other.endsAt - one.endsAt)[votesMin - 1];
      if (deciding === undefined || deciding.endsAt <= now) return [];
      return { nodeId, cause: deciding.cause, remainingMs: Math.ceil(deciding.endsAt - now) };
    });
    // Trouble that most nodes have is the cluster's, and no choice of leaders avoids it.
    const voted = 2 * verdicts.length > members.length ? [] : verdicts;
    const badlyLinked = members.flatMap((nodeId): Penalty[] => {
      const vote = this.#linkVotes.get(nodeId);
      if (vote === undefined || vote.endsAt <= now) return [];
      return [{ nodeId, cause: vote.cause, remainingMs: Math.ceil(vote.endsAt - now) }];
    });
    return [...badlyLinked, ...voted.filter(({ nodeId }) => !badlyLinked.some((one) => one.nodeId === nodeId))];
  }

  register(server: RpcRegistry): void {
    server.register(incidentRpc, ({ cause, pauseMs }, from) => {
      if (!this.#ownIncidents.offsets(from, pauseMs)) this.#incident(from, cause);
      return null;
    });
    server.register(penaltiesRpc, (penalties, from) => {
      this.#count(from, penalties);
      this.#decide();
      return null;
    });
  }

  /** Call about once per second. */
  check(): void {
    const { nodeId, peers, transport, clock } = this.#ports;
    const now = clock.monotonicMs();
    this.#memberSince = new Map([nodeId, ...peers.members].map((id) => [id, this.#memberSince.get(id) ?? now]));
    for (const peer of this.#slowPeers.check(peers.members))
      this.#penalties.incident(peer, 'slow', { isRepeated: true });
    // A node that stays down needs no further reports.
    const penalties = this.#penalties.running().filter((penalty) => transport.connected(penalty.nodeId));
    const thin = peers.members.filter((peer) => transport.isThin?.(peer) === true);
    penalties.push(...this.#badLinks.check({ nodeId, unlinkedByPeer: this.#ports.unlinkedByPeer(), thin }));
    this.#count(nodeId, penalties);
    if (penalties.length > 0 && now >= this.#sendAt) {
      this.#sendAt = now + resendEveryMs;
      for (const peer of peers.members) void tryCall(transport, peer, penaltiesRpc, penalties, callTimeoutMs);
    }
    if (this.#votes.size + this.#linkVotes.size > 0) this.#decide();
  }

  /** A timer of this node has fired late. */
  paused(ms: number): void {
    if (this.#hasSettled(this.#ports.nodeId)) this.#ownIncidents.paused(ms);
  }

  /** This node has stalled or lost a leadership, which its peers cannot always see. */
  ownIncident(cause: 'stalls' | 'loses_leaderships', pauseMs: number): void {
    const { nodeId, peers, transport, clock } = this.#ports;
    const now = clock.monotonicMs();
    if (!this.#hasSettled(nodeId) || now < this.#ownIncidentAt + reportGapMs) return;
    this.#ownIncidentAt = now;
    this.#ownIncidents.recordIncident(peers.members);
    const incident = { cause, pauseMs: Math.round(pauseMs) };
    for (const peer of peers.members) void tryCall(transport, peer, incidentRpc, incident, callTimeoutMs);
  }

  /** The peer did not take over a leadership that it was offered. */
  transferFailed(peer: NodeId): void {
    this.#incident(peer, 'loses_leaderships');
  }

  /** A connection to or from the peer was made or lost. */
  peerChanged(peer: NodeId): void {
    const { peers, transport } = this.#ports;
    if (transport.linked(peer)) {
      this.#linked.add(peer);
      this.#penalties.reconnected(peer);
      // The peer may have restarted, and then knows no penalties.
      this.#sendAt = 0;
    } else if (this.#linked.delete(peer) && !peers.leaving.has(peer)) {
      this.#incident(peer, 'disconnects');
    }
  }

  #incident(peer: NodeId, cause: UnfitCause): void {
    // A node that has restarted has no record, and so relies on those of its healthy peers.
    const now = this.#ports.clock.monotonicMs();
    const votes = [...(this.#votes.get(peer) ?? [])];
    const isRepeated = votes.some(([voter, { endsAt }]) => now < endsAt && !this.isSuspect(voter));
    if (!isRepeated && !this.#hasSettled(peer)) return;
    this.#penalties.incident(peer, cause, { isRepeated });
    this.#sendAt = 0;
  }

  #hasSettled(nodeId: NodeId): boolean {
    return this.#ports.clock.monotonicMs() >= (this.#memberSince.get(nodeId) ?? Infinity) + settleMs;
  }

  #count(voter: NodeId, penalties: readonly Penalty[]): void {
    const { map, clock } = this.#ports;
    for (const { nodeId, cause, remainingMs } of penalties) {
      if (map.node(nodeId) === undefined) continue;
      const vote = { cause, endsAt: clock.monotonicMs() + remainingMs };
      if (cause === 'cut_link' || cause === 'thin_link') {
        if (vote.endsAt > (this.#linkVotes.get(nodeId)?.endsAt ?? -Infinity)) this.#linkVotes.set(nodeId, vote);
      } else if (nodeId !== voter) {
        const votes = this.#votes.get(nodeId) ?? new Map<NodeId, Vote>();
        this.#votes.set(nodeId, votes.set(voter, vote));
      }
    }
  }

  #decide(): void {
    const { logger } = this.#ports;
    const verdicts = this.verdicts();
    const unfit = new Set(verdicts.map(({ nodeId }) => nodeId));
    const added = verdicts.filter(({ nodeId }) => !this.#unfit.has(nodeId));
    const recovered = [...this.#unfit].filter((nodeId) => !unfit.has(nodeId));
    for (const { nodeId: peer, cause } of added) logger.warn({ peer, cause }, 'node is unfit to lead');
    for (const peer of recovered) logger.info({ peer }, 'node is fit to lead again');
    if (added.length + recovered.length > 0) this.#unfit = unfit;
  }
}
