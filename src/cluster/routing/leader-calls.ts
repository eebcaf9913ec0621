/**
 * Calls that only a partition's leader can serve, routed to that leader. They must be idempotent: if a response is
 * lost, the call is repeated on the current leader. They must also ignore their caller, because a third node passes a
 * call on if the link to the leader is cut.
 */
import * as v from 'valibot';
import type { Clock } from '../../base/clock.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { LimitsConfig } from '../../config/config.ts';
import { bestHint, findDetour, noTerm, type LeaderSources } from './best-leader.ts';
import { withinGrace } from './calls-in-flight.ts';
import { Deadlines } from './deadlines.ts';
import {
  afterFailure,
  beginSearch,
  peerToAsk,
  refute,
  type LeaderSearch,
  type NextLeaderAttempt,
} from './leader-search.ts';
import { LeaderWatch } from './leader-watch.ts';
import type { Fields } from '../../base/shapes.ts';
import * as field from '../../network/rpc/fields.ts';
import { call as callPeer, tryCall, type Rpc, type Schema } from '../../network/rpc/rpc.ts';
import { decode, type Infer } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { remainingAtPeer } from './peer-deadline.ts';

export interface LeaderCallsPorts extends LeaderSources {
  readonly clock: Clock;
  readonly limits: Pick<
    LimitsConfig,
    'leaderRetryDelayMs' | 'forwardReturnMs' | 'deadlineSweepMs' | 'requestTimeoutMsMax'
  >;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
}

/** Defines a call: its name, its schemas, and its handler on the leader. */
export interface LeaderCall<Payload extends Fields, Result extends Fields> {
  /** The name of the peer call. */
  readonly kind: string;
  readonly payload: Schema<Payload>;
  readonly result: Schema<Result>;
  /** Responds by `deadlineAt`. Undefined if this node does not lead the partition, in which case it did nothing. */
  handle(partition: PartitionId, payload: Payload, deadlineAt: number): Promise<Result | undefined>;
}

export interface LeaderCallArgs<Payload> {
  readonly partition: PartitionId;
  readonly payload: Payload;
  /** On the monotonic clock. */
  readonly deadlineAt: number;
  /** An attempt got no response, so a later one may find its effect. */
  readonly onResponseLost?: () => void;
}

/** No leader responded in time. If `asked` is true, the call may still have taken effect. */
export interface Unanswered {
  readonly type: 'unanswered';
  readonly asked: boolean;
}

export function isUnanswered(response: object): response is Unanswered {
  return (response as Fields)['type'] === 'unanswered';
}

/**
 * The outcome of a call that was refused after an earlier attempt had lost its response. Safety: that attempt may have taken
 * effect, and may even be the reason for the refusal. So the call must not count as not applied.
 */
export function unknownAfterRefusal(detail: string): { readonly type: 'unknown'; readonly detail: string } {
  return {
    type: 'unknown',
    detail: `an attempt got no response and may have taken effect; the next one failed: ${detail}`,
  };
}

interface LeaderCallSearch extends LeaderSearch {
  /** The call may have taken effect, or still may: the local handler is running, or it was sent to a peer. */
  mayHaveRun: boolean;
}

export class LeaderCalls {
  readonly #ports: LeaderCallsPorts;
  readonly #watch: LeaderWatch;
  readonly #deadlines: Deadlines;

  constructor(ports: LeaderCallsPorts) {
    this.#ports = ports;
    this.#watch = new LeaderWatch(ports.clock, ports.limits.leaderRetryDelayMs);
    this.#deadlines = new Deadlines(ports.clock, ports.limits.deadlineSweepMs);
  }

  /** Call whenever the local replica learns of a new leader or loses the one it knew. */
  leaderChanged(partition: PartitionId): void {
    this.#watch.wake(partition);
  }

  /** Resolves by `deadlineAt`, at most `deadlineSweepMs` late. */
  ask<Payload extends Fields, Result extends Fields>(
    call: LeaderCall<Payload, Result>,
    args: LeaderCallArgs<Payload>,
  ): Promise<Result | Unanswered> {
    const partition = this.#ports.map.partition(args.partition);
    if (partition === undefined) return Promise.resolve({ type: 'unanswered', asked: false });
    const search: LeaderCallSearch = { ...beginSearch(partition), mayHaveRun: false };
    return this.#deadlines.bound<Result | Unanswered>(this.#search(call, args, search), args.deadlineAt, () =>
      unanswered(search),
    );
  }

  /** Serves the call from this node's own replica, or passes it on once if asked to. The caller continues the search. */
  register<Payload extends Fields, Result extends Fields>(
    server: RpcRegistry,
    call: LeaderCall<Payload, Result>,
  ): void {
    const { clock, limits, replicas, transport, nodeId } = this.#ports;
    const rpc = rpcOf(call);
    server.register(rpc, async ({ partition, payload, remainingMs, passTo }): Promise<LeaderCallResponse<Result>> => {
      const leftMs = Math.min(remainingMs, limits.requestTimeoutMsMax);
      const answer = await call.handle(partition, payload, clock.monotonicMs() + leftMs);
      if (answer !== undefined) return { type: 'answer', answer };
      const known = replicas.leader(partition);
      const hint = known === undefined ? null : { ...known };
      const next = passTo && (known === undefined || known.nodeId === nodeId ? passTo : known.nodeId);
      if (next === undefined || !transport.connected(next)) return { type: 'not_leader', hint };
      // A failure reaches the caller as a lost response, since the call may have taken effect.
      const passed = { partition, payload, remainingMs: remainingAtPeer(this.#ports, next, leftMs) };
      return (await callPeer(transport, next, rpc, passed, leftMs)) ?? { type: 'not_leader', hint };
    });
  }

  async #search<Payload extends Fields, Result extends Fields>(
    call: LeaderCall<Payload, Result>,
    args: LeaderCallArgs<Payload>,
    search: LeaderCallSearch,
  ): Promise<Result | Unanswered> {
    while (this.#ports.clock.monotonicMs() < args.deadlineAt) {
      const next = await this.#attempt(call, args, search);
      if (next === 'again') continue;
      if (next !== 'wait') return next;
      await this.#watch.wait(args.partition);
    }
    return unanswered(search);
  }

  async #attempt<Payload extends Fields, Result extends Fields>(
    call: LeaderCall<Payload, Result>,
    args: LeaderCallArgs<Payload>,
    search: LeaderCallSearch,
  ): Promise<Result | NextLeaderAttempt> {
    const { nodeId, hints, replicas } = this.#ports;
    const { partition, payload, deadlineAt } = args;
    const hint = bestHint(this.#ports, search);
    if (hint?.nodeId === nodeId) {
      const before = search.mayHaveRun;
      search.mayHaveRun = true;
      const answer = await call.handle(partition, payload, deadlineAt);
      if (answer !== undefined) return answer;
      search.mayHaveRun = before;
      return refute(hints, search, { wrong: hint, newer: replicas.leader(partition) });
    }
    const detour = findDetour(this.#ports, search.partition, hint);
    if (detour !== undefined) {
      if (hint !== undefined) hints.drop(partition, hint);
      const via = { nodeId: detour.via, term: noTerm };
      const next = await this.#askPeer(call, args, { search, hint: via, passTo: detour.to });
      return next === 'again' ? 'wait' : next;
    }
    const asked = peerToAsk(this.#ports, search, hint);
    return asked === undefined ? 'wait' : this.#askPeer(call, args, { search, hint: asked });
  }

  async #askPeer<Payload extends Fields, Result extends Fields>(
    call: LeaderCall<Payload, Result>,
    { partition, payload, deadlineAt, onResponseLost }: LeaderCallArgs<Payload>,
    {
      search,
      hint,
      passTo,
    }: { readonly search: LeaderCallSearch; readonly hint: LeaderHint; readonly passTo?: NodeId },
  ): Promise<Result | NextLeaderAttempt> {
    const { clock, transport, hints } = this.#ports;
    const leftMs = Math.ceil(deadlineAt - clock.monotonicMs());
    const remainingMs = remainingAtPeer(this.#ports, hint.nodeId, leftMs);
    const request = { partition, payload, remainingMs, ...(passTo !== undefined && { passTo }) };
    const before = search.mayHaveRun;
    search.mayHaveRun = true;
    const sent = tryCall(transport, hint.nodeId, rpcOf(call), request, leftMs);
    // A caller that counts lost responses reports an unknown outcome for them, so it waits for as long as one may come.
    const keepsWaiting = onResponseLost !== undefined || passTo !== undefined;
    const early = await (keepsWaiting
      ? sent
      : hints.calls.unlessReplaced(sent, hint.nodeId, [{ partition, term: hint.term }]));
    const response = early === 'replaced' ? await withinGrace(this.#ports, hint.nodeId, sent) : early;
    if (response === undefined) {
      onResponseLost?.();
      hints.drop(partition, hint);
      return early === 'replaced' ? 'again' : afterFailure(hint);
    }
    if (response.type === 'answer') return response.answer;
    // A detour is also tried while the partition has no leader, which must not make the outcome unknown.
    if (passTo !== undefined && response.hasRun !== true) search.mayHaveRun = before;
    return refute(hints, search, { wrong: hint, newer: response.hint ?? undefined });
  }
}

const envelopeSchema = v.object({
  partition: field.partitionId,
  remainingMs: field.count,
  /** The caller cannot reach this node, which may be the leader. */
  passTo: field.lenient(field.nodeId),
});

type LeaderCallRequest<Payload> = Infer<typeof envelopeSchema> & { readonly payload: Payload };

type LeaderCallResponse<Result> = { readonly type: 'answer'; readonly answer: Result } | NotLeaderResponse;

interface NotLeaderResponse {
  readonly type: 'not_leader';
  readonly hint: LeaderHint | null;
  /** A leader has answered, but the answer could not be decoded. */
  readonly hasRun?: true;
}

/** A malformed response counts as `not_leader`, so that the search moves on. */
const notLeaderSchema = v.pipe(
  v.fallback(v.object({ type: v.optional(v.unknown()), hint: field.orNull(field.leaderHint), hasRun: field.mark }), {
    hint: null,
  }),
  v.transform(({ type, hint, hasRun }): NotLeaderResponse => ({
    type: 'not_leader',
    hint,
    ...((type === 'answer' || hasRun) && { hasRun: true }),
  })),
);

function rpcOf<Payload extends Fields, Result extends Fields>(
  call: LeaderCall<Payload, Result>,
): Rpc<LeaderCallRequest<Payload>, LeaderCallResponse<Result>> {
  const requestSchema = v.object({ ...envelopeSchema.entries, payload: call.payload });
  const answerSchema = v.object({ type: v.literal('answer'), answer: call.result });
  return {
    name: call.kind,
    decodeRequest: (request) => decode(requestSchema, request),
    decodeResponse: (response) => decode(answerSchema, response) ?? decode(notLeaderSchema, response),
  };
}

function unanswered({ mayHaveRun }: LeaderCallSearch): Unanswered {
  return { type: 'unanswered', asked: mayHaveRun };
}
