/**
 * Delivers each request to its partition's leader: locally, by a redirect, or by forwarding it.
 *
 * Safety: clients retry writes that are reported as not applied, so the router guarantees the following.
 * - A write that a replica may apply is never reported as not applied. `mayApply` is set before the write is passed to
 *   a replica or peer. Only a response or failure that rules out any effect clears it and allows a retry.
 * - A write with an idempotency key is the exception: it is repeated once its leader has been replaced, and `mayApply`
 *   stays set meanwhile (`repeated-writes.ts`).
 * - A read has no effect, so it is retried after any failure and never ends as `unknown`.
 * - No caller waits past its deadline, whatever replicas and peers do, because one timer covers all attempts. No
 *   attempt starts afterwards, because each first checks the same monotonic clock.
 */
import { sleep, type Clock } from '../../base/clock.ts';
import type { LimitsConfig } from '../../config/config.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { rootOf, type PartitionMap } from '../map/partition-map.ts';
import type { Lineage } from '../replica/lineage.ts';
import type { Moved, ReplicaOutcome } from '../replica/outcomes.ts';
import { bestHint, findDetour, guessLeader, noTerm, willLearnLeader, type LeaderSources } from './best-leader.ts';
import { withinGrace } from './calls-in-flight.ts';
import { Deadlines } from './deadlines.ts';
import { keyHash } from '../../core/kv/key-hash.ts';
import { maybeTakeForwardTurn, waitForForwardTurn, type ForwardTurnPorts } from './forward-turns.ts';
import { childOf, forwardRpc, type ForwardedRequest } from './forwarding.ts';
import { beginRouting, giveUp, type RoutingState } from './routing-state.ts';
import {
  afterFailure,
  beginSearch,
  congested,
  isCongestion,
  isSameLeader,
  leaderWaitExpired,
  neverRan,
  peerToAsk,
  refute,
  type NextLeaderAttempt,
} from './leader-search.ts';
import { LeaderWatch } from './leader-watch.ts';
import { failoverOf, outcomeOfBoth } from './repeated-writes.ts';
import { StaleReads } from './stale-reads.ts';
import { DeferredResponses } from './deferred-responses.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { RoutedReplicas, StampedReplicas } from './local-replicas.ts';
import {
  isMoved,
  type KvOutcome,
  type KvRequest,
  type LeaderRequest,
  type OutcomeCallbacks,
  type RequestOptions,
} from './requests.ts';
import { call, type Rpc } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import type { EndForward } from '../scheduler/forward-queue.ts';
import { remainingAtPeer } from './peer-deadline.ts';

export type RouterLimits = Pick<
  LimitsConfig,
  | 'hopsMax'
  | 'staleReadTimeoutMs'
  | 'leaderWaitMsMax'
  | 'leaderRetryDelayMs'
  | 'forwardReturnMs'
  | 'deadlineSweepMs'
  | 'requestTimeoutMsMax'
>;

export interface RouterPorts extends LeaderSources, ForwardTurnPorts {
  readonly replicas: RoutedReplicas & Pick<StampedReplicas, 'read'>;
  readonly clock: Clock;
  readonly limits: RouterLimits;
  /** See `state.idempotencyRetentionMs`. */
  readonly idempotencyRetentionMs: number;
  /** This node's current term stamp. */
  readonly termStamp: () => number;
  /** See `LiveMap.learnSplits`. */
  readonly learnSplits: (children: Lineage['children']) => void;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'outboundOnly' | 'roundTripMs'>;
}

export class Router {
  readonly #ports: RouterPorts;
  readonly #deadlines: Deadlines;
  readonly #watch: LeaderWatch;
  readonly #stale: StaleReads;
  readonly #forwardRpc: Rpc<ForwardedRequest, KvOutcome>;
  readonly #deferred = new DeferredResponses<KvOutcome>();

  constructor(ports: RouterPorts) {
    this.#ports = ports;
    this.#deadlines = new Deadlines(ports.clock, ports.limits.deadlineSweepMs);
    this.#stale = new StaleReads(ports);
    this.#forwardRpc = forwardRpc(ports.map);
    this.#watch = new LeaderWatch(ports.clock, ports.limits.leaderRetryDelayMs);
  }

  /** Resolves by `options.deadlineAt`, at most `deadlineSweepMs` late. Rejects only for a bug in the local replica. */
  execute(request: KvRequest, options: RequestOptions): Promise<KvOutcome> {
    return new Promise((answer, fail) => this.perform(request, options, { answer, fail }));
  }

  /** Like `execute`, but creates no promise as long as this node leads the partition. */
  perform(request: KvRequest, options: RequestOptions, { answer, fail }: OutcomeCallbacks): void {
    const partition = partitionFor(this.#ports.map, request, options);
    if (partition === undefined) {
      const id = options.partition ?? (request as Extract<KvRequest, { type: 'range' | 'point' }>).partition;
      return answer({ type: 'no_leader', partition: id, detail: `there is no partition ${id}` });
    }
    if (request.type === 'stale') {
      this.#readStale(request, partition, options).then(answer, fail);
      return;
    }
    const state = beginRouting(request, options, partition);
    const wait = this.#deadlines.begin(options.deadlineAt, () => answer(this.#giveUp(state)));
    const settle = (outcome: KvOutcome): void => {
      if (this.#deadlines.end(wait)) answer(outcome);
    };
    const onError = (error: unknown): void => {
      if (this.#deadlines.end(wait)) fail(error);
    };
    const { nodeId, clock, replicas } = this.#ports;
    const hint = bestHint(this.#ports, state);
    if (hint?.nodeId !== nodeId || clock.monotonicMs() >= options.deadlineAt) {
      this.#route(state, 'again').then(settle, onError);
      return;
    }
    const onOutcome = (outcome: ReplicaOutcome): void => {
      const next = this.#onLocalOutcome(state, hint, outcome);
      if (typeof next === 'string') this.#route(state, next).then(settle, onError);
      else this.#deferred.add(settle, next);
    };
    const { deadlineAt, stamp, account } = options;
    try {
      if (stamp === undefined || request.type === 'write') {
        replicas.perform(partition.id, forReplica(state), deadlineAt, onOutcome, account);
      } else {
        replicas.read(partition.id, request, { deadlineAt, stamp, account }, onOutcome);
      }
    } catch (error) {
      onError(error);
    }
  }

  register(server: RpcRegistry): void {
    const { clock, limits } = this.#ports;
    server.register(this.#forwardRpc, ({ request, remainingMs, child, termStamp, account, ...way }, from) => {
      const hops = way.isDetour === true ? 0 : way.hops;
      const deadlineAt = clock.monotonicMs() + Math.min(remainingMs, limits.requestTimeoutMsMax);
      const stamp = termStamp === undefined ? undefined : { nodeId: from, termStamp };
      const options = {
        route: 'forward',
        deadlineAt,
        hops,
        partition: child,
        isFromPeer: true,
        stamp,
        account,
      } as const;
      return this.execute(request, options);
    });
  }

  /** Call whenever the local replica learns of a new leader or loses the one it knew. */
  leaderChanged(partition: PartitionId): void {
    const { hints, replicas } = this.#ports;
    const leader = replicas.leader(partition);
    if (leader !== undefined) {
      hints.calls.leaderKnown(partition, leader);
      return this.#watch.wake(partition);
    }
    // The replica has just lost its leader, and the cached hint most likely names the same node.
    const cached = hints.get(partition);
    if (cached !== undefined) hints.drop(partition, cached);
  }

  /** `next` is the result of the previous attempt, or 'again' if there was none. */
  async #route(state: RoutingState, next: NextLeaderAttempt): Promise<KvOutcome> {
    const { clock } = this.#ports;
    for (let outcome: KvOutcome | NextLeaderAttempt = next; ; outcome = await this.#attempt(state)) {
      if (outcome === 'wait') {
        if (leaderWaitExpired(this.#ports, state)) break;
        await this.#watch.wait(state.partition.id);
        this.#maybeFollowKey(state);
      } else if (outcome !== 'again') return outcome;
      if (clock.monotonicMs() >= state.options.deadlineAt) break;
    }
    return this.#giveUp(state);
  }

  /** A sole replica on this node is not missing. A busy event loop can keep it from saying in time that it is slow. */
  #giveUp(state: RoutingState): KvOutcome {
    const { replicas, nodeId } = this.#ports;
    const partition = state.partition.id;
    const leadsAlone = state.partition.replicas.length === 1 && replicas.leader(partition)?.nodeId === nodeId;
    if (state.request.type !== 'range' || !leadsAlone) return giveUp(state);
    const detail = `the leader of partition ${partition} did not read the range within the timeout`;
    return state.refusal ?? { type: 'overloaded', partition, detail, retryAfterMs: 0 };
  }

  #attempt(state: RoutingState): Promise<KvOutcome | NextLeaderAttempt> | KvOutcome | NextLeaderAttempt {
    const { nodeId, limits } = this.#ports;
    const hint = bestHint(this.#ports, state);
    // Safety: the term of a write does not travel to a peer.
    if (hasOutlivedTerm(state.request, nodeId, hint)) return giveUp(state);
    if (hint?.nodeId === nodeId) return this.#executeLocally(state, hint);
    const { route, hops } = state.options;
    if (route === 'forward' && hops < limits.hopsMax) return this.#forward(state, hint);
    // A peer that forwarded the request does its own waiting and searching, so respond to it immediately.
    return hops > 0 ? this.#redirectImmediately(state, hint) : this.#redirect(state, hint);
  }

  async #executeLocally(state: RoutingState, hint: LeaderHint): Promise<KvOutcome | NextLeaderAttempt> {
    const { deadlineAt, account } = state.options;
    const outcome = await this.#ports.replicas.execute(state.partition.id, forReplica(state), deadlineAt, account);
    return this.#onLocalOutcome(state, hint, outcome);
  }

  #onLocalOutcome(state: RoutingState, hint: LeaderHint, outcome: ReplicaOutcome): KvOutcome | NextLeaderAttempt {
    if (isMoved(outcome)) return this.#onMoved(state, outcome);
    if (outcome.type === 'unknown' && state.request.type !== 'write') return 'wait';
    if (outcome.type !== 'not_leader') return outcome;
    state.mayApply = false;
    // Most transfers end within one wait. After that, a peer does its own waiting, where this node's stop cannot leave
    // the outcome unknown.
    const hasPeerWaited = state.options.isFromPeer === true && state.waitUntil !== undefined;
    if (hasPeerWaited && isSameLeader(hint, outcome.hint)) return this.#notLeader(state, hint);
    return refute(this.#ports.hints, state, { wrong: hint, newer: outcome.hint });
  }

  /** Waits until the map knows the split and the child is open. A peer that forwarded the request does that itself. */
  #onMoved(state: RoutingState, outcome: Moved): KvOutcome | NextLeaderAttempt {
    const { map, learnSplits } = this.#ports;
    const { request, options, partition } = state;
    const { children } = outcome.moved;
    state.mayApply = false;
    state.refusal = { type: 'no_leader', partition: partition.id, detail: outcome.detail };
    learnSplits(children);
    if (options.isFromPeer === true) return outcome;
    if (followsKey(request, options)) return this.#maybeFollowKey(state) ? 'again' : 'wait';
    return children.length > 0 && map.partition(partition.id)?.splits === children.length ? outcome : 'wait';
  }

  /** Starts the search again if the map now has another partition for the request's key. */
  #maybeFollowKey(state: RoutingState): boolean {
    const owner = partitionFor(this.#ports.map, state.request, state.options);
    if (owner === undefined || owner.id === state.partition.id) return false;
    Object.assign(state, beginSearch(owner));
    return true;
  }

  async #readStale(
    request: Extract<KvRequest, { type: 'stale' }>,
    first: PartitionDescriptor,
    options: RequestOptions,
  ): Promise<KvOutcome> {
    const { map, clock, limits, learnSplits } = this.#ports;
    for (let partition = first; ;) {
      const outcome = await this.#stale.read(request, partition, options);
      if (!isMoved(outcome)) return outcome;
      learnSplits(outcome.moved.children);
      if (options.isFromPeer === true || clock.monotonicMs() + limits.leaderRetryDelayMs >= options.deadlineAt)
        return outcome;
      const owner = map.partitionOf(keyHash(request.key));
      if (owner.id === partition.id) await sleep(clock, limits.leaderRetryDelayMs);
      partition = owner;
    }
  }

  /** Redirects the caller. If the leader is unreachable, first waits for a new one. */
  #redirect(state: RoutingState, hint: LeaderHint | undefined): KvOutcome | NextLeaderAttempt {
    const { transport, hints } = this.#ports;
    const canWait = willLearnLeader(this.#ports, state.partition);
    const guess = (): KvOutcome => this.#notLeader(state, guessLeader(this.#ports, state.partition));
    if (hint === undefined) {
      // The other node may know the leader, and the caller may reach it.
      const detour = findDetour(this.#ports, state.partition, hint);
      if (detour !== undefined) return this.#notLeader(state, { nodeId: detour.via, term: noTerm });
      return canWait ? 'wait' : guess();
    }
    if (transport.connected(hint.nodeId) || leaderWaitExpired(this.#ports, state)) return this.#notLeader(state, hint);
    hints.drop(state.partition.id, hint);
    return canWait ? 'wait' : guess();
  }

  #redirectImmediately(state: RoutingState, hint: LeaderHint | undefined): KvOutcome {
    if (hint !== undefined) return this.#notLeader(state, hint);
    return this.#ports.replicas.hosts(state.partition.id)
      ? giveUp(state)
      : this.#notLeader(state, guessLeader(this.#ports, state.partition));
  }

  #forward(
    state: RoutingState,
    hint: LeaderHint | undefined,
  ): Promise<KvOutcome | NextLeaderAttempt> | NextLeaderAttempt {
    // A peer's request takes no detour, so none travels more than two hops.
    const detour = state.options.isFromPeer === true ? undefined : findDetour(this.#ports, state.partition, hint);
    if (detour !== undefined) return this.#forwardThrough(state, detour.via, hint);
    const asked = peerToAsk(this.#ports, state, hint);
    return asked === undefined ? 'wait' : this.#forwardTo(state, asked);
  }

  /** Safety: `via` routes the request under this file's guarantees, so its outcome means what a leader's does. */
  async #forwardThrough(
    state: RoutingState,
    via: NodeId,
    hint: LeaderHint | undefined,
  ): Promise<KvOutcome | NextLeaderAttempt> {
    const next = await this.#forwardTo(state, { nodeId: via, term: noTerm }, true);
    if (typeof next !== 'string') return next;
    if (hint !== undefined) this.#ports.hints.drop(state.partition.id, hint);
    return 'wait';
  }

  #forwardTo(state: RoutingState, hint: LeaderHint, isDetour?: true): Promise<KvOutcome | NextLeaderAttempt> {
    const endTurn = maybeTakeForwardTurn(this.#ports, state, hint.nodeId);
    if (endTurn !== undefined) return this.#send(state, hint, endTurn, isDetour);
    // Safety: a refusal is truthful, because a write is forwarded only while no attempt of `state` may be applied.
    return waitForForwardTurn(this.#ports, state, hint).then((turn) =>
      typeof turn === 'function' ? this.#send(state, hint, turn, isDetour) : turn,
    );
  }

  #send(
    state: RoutingState,
    hint: LeaderHint,
    endTurn: EndForward,
    isDetour?: true,
  ): Promise<KvOutcome | NextLeaderAttempt> {
    const { request, options, partition } = state;
    const { clock, transport, replicas, hints } = this.#ports;
    const leftMs = Math.ceil(options.deadlineAt - clock.monotonicMs());
    const remainingMs = remainingAtPeer(this.#ports, hint.nodeId, leftMs);
    state.mayApply = request.type === 'write';
    // A follower's stamp saves the leader its round. Safety: it is sampled after the read began, and serves no other.
    const canConfirm = request.type !== 'write' && replicas.hosts(partition.id);
    const termStamp = canConfirm ? this.#ports.termStamp() : undefined;
    const hops = options.hops + 1;
    const { account } = options;
    const forwarded = { request, hops, remainingMs, termStamp, isDetour, account, child: childOf(partition) };
    const response = call(transport, hint.nodeId, this.#forwardRpc, forwarded, leftMs);
    // On a detour, the node that passes the request on watches the leader.
    const leaderships = isDetour ? [] : [{ partition: partition.id, term: hint.term }];
    return new Promise((resolve, reject) => {
      // The replica that reports the new leader is in the middle of its turn, so the next attempt starts after it.
      const inFlight = hints.calls.add(hint.nodeId, leaderships, () =>
        resolve(Promise.resolve().then(() => this.#onReplaced(state, hint, { response, leftMs }))),
      );
      // The transport counts the request until it settles, so the turn lasts that long even after a replacement.
      const onOutcome = (outcome: KvOutcome | undefined): void => {
        endTurn(outcome?.type === 'done');
        if (hints.calls.remove(inFlight)) resolve(this.#onForwardOutcome(state, hint, outcome));
      };
      const onFailure = (failure: unknown): void => {
        endTurn(false);
        if (hints.calls.remove(inFlight)) resolve(this.#onForwardFailure(state, hint, failure));
      };
      response.then(onOutcome, onFailure).catch(reject);
    });
  }

  /** Another node leads now, and `hint` has not responded. `leftMs` is the time that the request had when it was sent. */
  async #onReplaced(
    state: RoutingState,
    hint: LeaderHint,
    { response, leftMs }: { readonly response: Promise<KvOutcome | undefined>; readonly leftMs: number },
  ): Promise<KvOutcome | NextLeaderAttempt> {
    const { request, options, partition } = state;
    if (request.type !== 'write') return 'again';
    const detail = `${hint.nodeId} lost its leadership and did not respond`;
    const unknown = { type: 'unknown', partition: partition.id, detail } as const;
    // The factor is a margin for the clocks that measure a record's age.
    const failover = failoverOf(request.body, 2 * leftMs <= this.#ports.idempotencyRetentionMs);
    if (failover === 'repeat') {
      const first = response.catch((failure: unknown) => (neverRan(failure) ? 'never_ran' : undefined));
      const repetition = { ...beginRouting(request, options, partition), logOwnsBody: state.logOwnsBody };
      return (await outcomeOfBoth(first, await this.#route(repetition, 'again'))) ?? unknown;
    }
    return (failover === 'wait' ? response : withinGrace(this.#ports, hint.nodeId, response)).then(
      (outcome) => this.#onForwardOutcome(state, hint, outcome ?? unknown),
      (failure: unknown) => this.#onForwardFailure(state, hint, failure),
    );
  }

  #onForwardOutcome(
    state: RoutingState,
    hint: LeaderHint,
    outcome: KvOutcome | undefined,
  ): KvOutcome | NextLeaderAttempt {
    const { id } = state.partition;
    if (outcome === undefined) return this.#onUnknownOutcome(state, hint, `${hint.nodeId} sent an invalid response`);
    if (isMoved(outcome)) return this.#onMoved(state, outcome);
    if (outcome.type === 'point' && outcome.lineage !== undefined) this.#ports.learnSplits(outcome.lineage.children);
    // `stale_value` and `too_stale` cannot occur, because stale reads take another path.
    switch (outcome.type) {
      case 'value':
      case 'values':
      case 'point':
      case 'done':
        this.#ports.hints.learn(id, outcome.origin);
        return outcome;
      case 'unknown':
      case 'in_progress':
      case 'overloaded':
      case 'disk_full':
      case 'restoring':
      case 'conflict':
      case 'stale_value':
      case 'too_stale':
        return outcome;
      case 'not_leader':
        state.mayApply = false;
        return refute(this.#ports.hints, state, { wrong: hint, newer: outcome.hint });
      case 'no_leader':
      case 'shutting_down':
      case 'partition_stopped':
        // Not applied, and another node may become the leader soon.
        state.mayApply = false;
        if (outcome.type !== 'no_leader') state.refusal = outcome;
        return refute(this.#ports.hints, state, { wrong: hint, newer: undefined });
    }
  }

  #onForwardFailure(state: RoutingState, hint: LeaderHint, failure: unknown): KvOutcome | NextLeaderAttempt {
    // Safety: `refusal` is reported only for a request that cannot have been applied (see `giveUp`).
    if (isCongestion(failure)) state.refusal = congested(state.partition.id, hint.nodeId);
    if (neverRan(failure)) {
      state.mayApply = false;
      this.#ports.hints.drop(state.partition.id, hint);
      return afterFailure(hint);
    }
    return this.#onUnknownOutcome(state, hint, `the connection to ${hint.nodeId} was lost before it responded`);
  }

  /** Handles an attempt with an unknown outcome: a write ends as `unknown`, and a read is retried. */
  #onUnknownOutcome(state: RoutingState, hint: LeaderHint, detail: string): KvOutcome | NextLeaderAttempt {
    const { request, partition } = state;
    this.#ports.hints.drop(partition.id, hint);
    if (request.type === 'write') return { type: 'unknown', partition: partition.id, detail };
    return afterFailure(hint);
  }

  #notLeader(state: RoutingState, hint: LeaderHint): KvOutcome {
    const http = this.#ports.map.node(hint.nodeId)?.http;
    if (http === undefined) return giveUp(state);
    return { type: 'not_leader', partition: state.partition.id, hint, http };
  }
}

/** Undefined only for a request to a partition that the map does not have. */
function partitionFor(map: PartitionMap, request: KvRequest, options: RequestOptions): PartitionDescriptor | undefined {
  if (!('key' in request)) return map.partition(request.partition);
  if (options.partition !== undefined) return map.partition(options.partition);
  const owner = map.partitionOf(keyHash(request.key));
  // See `ForwardedRequest.child`.
  return options.isFromPeer === true && owner.parent !== undefined ? map.partition(rootOf(map, owner.id)) : owner;
}

function hasOutlivedTerm(request: LeaderRequest, self: NodeId, hint: LeaderHint | undefined): boolean {
  return 'term' in request && (hint?.nodeId !== self || hint.term !== request.term);
}

function followsKey(request: KvRequest, options: RequestOptions): boolean {
  return 'key' in request && options.partition === undefined;
}

/**
 * Prepares the request for a local replica, which may apply a write from here on.
 *
 * Safety: a replica stamps a write's body in place as it appends it, and entries must never change afterwards. If
 * another leader overwrote the entry, a message or disk write may still reference its body. A retry uses a copy.
 */
function forReplica(state: RoutingState): LeaderRequest {
  const { request } = state;
  if (request.type !== 'write') return request;
  state.mayApply = true;
  if (state.logOwnsBody) return { ...request, body: Buffer.from(request.body) };
  state.logOwnsBody = true;
  return request;
}
