/**
 * Transfers a partition's leadership to a chosen node, through its current leader.
 *
 * Raft's safety does not depend on this module, because the target must still win an election. Its guarantees are:
 * - `not_found`, `refused` and `no_leader` mean that no transfer was started. `Transfer.started` is set before a
 *   request that could start one is sent, and cleared only by a response or failure that proves that it did not.
 * - `not_moved` comes from the leader. Either it did not start the transfer, or it aborted it, still leads in the same
 *   term, and never told the target to campaign.
 * - `done` comes from a leader, or from a replica that has heard from the target as its leader.
 * - A transfer is started at most once. It blocks the partition's writes, so one to a lost target is not repeated.
 * - One deadline covers all attempts.
 */
import { unreachable } from '../../base/assert.ts';
import type { Term } from '../../core/raft/types.ts';
import type { LimitsConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { bestHint, type LeaderSources } from '../routing/best-leader.ts';
import { Deadlines } from '../routing/deadlines.ts';
import {
  afterFailure,
  beginSearch,
  neverRan,
  leaderWaitExpired,
  peerToAsk,
  refute,
  type LeaderSearch,
  type NextLeaderAttempt,
} from '../routing/leader-search.ts';
import { LeaderWatch } from '../routing/leader-watch.ts';
import { transferRpc, type TransferResponse } from './transfer-messages.ts';
import type { LocalLeaderships, TransferOutcome } from './transfer-types.ts';
import type { LocalReplicas } from '../routing/local-replicas.ts';
import { call } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { remainingAtPeer } from '../routing/peer-deadline.ts';

export interface LeaderTransferPorts extends LeaderSources {
  readonly replicas: LocalReplicas & LocalLeaderships;
  readonly clock: Clock;
  readonly limits: Pick<
    LimitsConfig,
    'leaderWaitMsMax' | 'leaderRetryDelayMs' | 'forwardReturnMs' | 'deadlineSweepMs' | 'requestTimeoutMsMax'
  >;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
}

interface LeaderTransferSearch extends LeaderSearch {
  readonly to: NodeId;
  /** On the monotonic clock. */
  readonly deadlineAt: number;
  /** True while any node may have started the transfer. */
  started: boolean;
}

interface TransferOptions {
  readonly partition: PartitionId;
  readonly to: NodeId;
  readonly deadlineAt: number;
}

export class LeaderTransfers {
  readonly #ports: LeaderTransferPorts;
  readonly #deadlines: Deadlines;
  readonly #watch: LeaderWatch;

  constructor(ports: LeaderTransferPorts) {
    this.#ports = ports;
    this.#deadlines = new Deadlines(ports.clock, ports.limits.deadlineSweepMs);
    this.#watch = new LeaderWatch(ports.clock, ports.limits.leaderRetryDelayMs);
  }

  /** Resolves by `deadlineAt`, at most `deadlineSweepMs` late. */
  transfer(options: TransferOptions): Promise<TransferOutcome> {
    const move = this.#prepare(options);
    if (move.type === 'not_found') return Promise.resolve(move);
    return this.#deadlines.bound(this.#run(move), options.deadlineAt, () => giveUp(move));
  }

  /** Serves a transfer from this node's own replica only. The caller continues the search for the leader. */
  register(server: RpcRegistry): void {
    const { clock, limits } = this.#ports;
    server.register(transferRpc, (asked) => {
      const deadlineAt = clock.monotonicMs() + Math.min(asked.remainingMs, limits.requestTimeoutMsMax);
      const move = this.#prepare({ ...asked, deadlineAt });
      if (move.type === 'not_found') return move;
      return this.#deadlines.bound<TransferResponse>(this.#serveOrRedirect(move), deadlineAt, () => giveUp(move));
    });
  }

  /** Called whenever the local replica learns of a new leader or loses the one that it knew. */
  leaderChanged(partition: PartitionId): void {
    this.#watch.wake(partition);
  }

  #prepare({
    partition: id,
    to,
    deadlineAt,
  }: TransferOptions): (LeaderTransferSearch & { readonly type: 'move' }) | NotFound {
    const { map } = this.#ports;
    const partition = map.partition(id);
    if (partition === undefined) return { type: 'not_found', detail: 'There is no partition with this id.' };
    if (map.node(to) === undefined) return { type: 'not_found', detail: 'There is no node with this id.' };
    return { type: 'move', ...beginSearch(partition), to, deadlineAt, started: false };
  }

  async #run(move: LeaderTransferSearch): Promise<TransferOutcome> {
    const { clock } = this.#ports;
    while (clock.monotonicMs() < move.deadlineAt) {
      const next = await this.#attempt(move);
      if (next === 'again') continue;
      if (next !== 'wait') return next;
      if (leaderWaitExpired(this.#ports, move)) break;
      await this.#watch.wait(move.partition.id);
    }
    return giveUp(move);
  }

  async #attempt(move: LeaderTransferSearch): Promise<TransferOutcome | NextLeaderAttempt> {
    const hint = bestHint(this.#ports, move);
    if (hint?.nodeId === this.#ports.nodeId) {
      const response = await this.#startLocally(move);
      return response.type === 'not_leader' ? this.#onWrongLeader(move, hint, response.hint) : response;
    }
    // Ask even if the hint names the target, because the hint may be outdated.
    const asked = peerToAsk(this.#ports, move, hint);
    return asked === undefined ? 'wait' : this.#forward(move, asked);
  }

  async #serveOrRedirect(move: LeaderTransferSearch): Promise<TransferResponse> {
    const hint = bestHint(this.#ports, move);
    if (hint?.nodeId === this.#ports.nodeId) return this.#startLocally(move);
    return { type: 'not_leader', partition: move.partition.id, hint };
  }

  async #startLocally(move: LeaderTransferSearch): Promise<TransferResponse> {
    const { replicas, nodeId } = this.#ports;
    const { id } = move.partition;
    const local = replicas.transferLeadership(id, move.to);
    switch (local.type) {
      case 'started':
        move.started = true;
        return this.#awaitTarget(move, local.term);
      case 'done':
        move.started = true;
        return this.#awaitTarget(move, undefined);
      case 'not_leader': {
        const known = replicas.leader(id);
        return { type: 'not_leader', partition: id, hint: known?.nodeId === nodeId ? undefined : known };
      }
      case 'refused':
      case 'not_moved':
        return { type: local.type, partition: id, detail: local.detail };
      default:
        return unreachable(local);
    }
  }

  /** `startedIn` is the term in which the transfer started, or undefined if the target leads already. */
  async #awaitTarget(move: LeaderTransferSearch, startedIn: Term | undefined): Promise<TransferOutcome> {
    const { replicas, clock } = this.#ports;
    const { id } = move.partition;
    while (clock.monotonicMs() < move.deadlineAt) {
      const known = replicas.leader(id);
      if (known?.nodeId === move.to) return { type: 'done', partition: id, leader: move.to, term: known.term };
      // While there is no leader, the target may be winning the election.
      const ended =
        known === undefined || startedIn === undefined
          ? undefined
          : this.#outcomeUnderOtherLeader(move, startedIn, known);
      if (ended !== undefined) return ended;
      await this.#watch.wait(id);
    }
    return giveUp(move);
  }

  /** The outcome when a node other than the target leads. Undefined while the transfer is still running. */
  #outcomeUnderOtherLeader(
    move: LeaderTransferSearch,
    startedIn: Term,
    { nodeId: leader }: LeaderHint,
  ): TransferOutcome | undefined {
    const { id: partition } = move.partition;
    const standing = this.#ports.replicas.transferStanding(partition, move.to, startedIn);
    switch (standing) {
      case 'in_flight':
        return undefined;
      case 'abandoned': {
        const detail = `${move.to} did not catch up in time to lead partition ${partition}; ${leader} leads it`;
        return { type: 'not_moved', partition, detail };
      }
      case 'uncertain':
        return unknown(move, `${move.to} did not take over partition ${partition} in time; ${leader} leads it`);
      default:
        return unreachable(standing);
    }
  }

  async #forward(move: LeaderTransferSearch, hint: LeaderHint): Promise<TransferOutcome | NextLeaderAttempt> {
    const { clock, transport, hints } = this.#ports;
    const { id } = move.partition;
    const leftMs = Math.ceil(move.deadlineAt - clock.monotonicMs());
    const remainingMs = remainingAtPeer(this.#ports, hint.nodeId, leftMs);
    move.started = true;
    let response: TransferResponse | undefined;
    try {
      response = await call(transport, hint.nodeId, transferRpc, { partition: id, to: move.to, remainingMs }, leftMs);
    } catch (failure) {
      hints.drop(id, hint);
      if (!neverRan(failure)) return unknown(move, `the connection to ${hint.nodeId} was lost before it responded`);
      move.started = false;
      return afterFailure(hint);
    }
    if (response === undefined) return unknown(move, `${hint.nodeId} sent an invalid response`);
    return this.#onResponse(move, hint, response);
  }

  #onResponse(
    move: LeaderTransferSearch,
    hint: LeaderHint,
    response: TransferResponse,
  ): TransferOutcome | NextLeaderAttempt {
    switch (response.type) {
      case 'done':
        this.#ports.hints.learn(response.partition, {
          nodeId: response.leader,
          term: response.term as LeaderHint['term'],
        });
        return response;
      case 'unknown':
      case 'refused':
      case 'not_moved':
      case 'not_found':
        return response;
      case 'not_leader':
        return this.#onWrongLeader(move, hint, response.hint);
      case 'no_leader':
        return this.#onWrongLeader(move, hint, undefined);
      default:
        return unreachable(response);
    }
  }

  /** The node that was asked is not the leader, so it started nothing. */
  #onWrongLeader(move: LeaderTransferSearch, wrong: LeaderHint, newer: LeaderHint | undefined): NextLeaderAttempt {
    move.started = false;
    return refute(this.#ports.hints, move, { wrong, newer });
  }
}

type NotFound = Extract<TransferOutcome, { type: 'not_found' }>;

/** The outcome when no further attempt is made. */
function giveUp(move: LeaderTransferSearch): TransferOutcome {
  const { id } = move.partition;
  if (move.started)
    return unknown(move, `the transfer of partition ${id} to ${move.to} was not confirmed within the deadline`);
  return { type: 'no_leader', partition: id, detail: `no leader of partition ${id} responded in time` };
}

function unknown(move: LeaderTransferSearch, detail: string): TransferOutcome {
  return { type: 'unknown', partition: move.partition.id, detail };
}
