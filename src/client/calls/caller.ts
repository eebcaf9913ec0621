/**
 * Runs one call: chooses a node, follows redirects and retries until the deadline.
 *
 * Safety: a write is resent only as its `RetryPolicy` allows, and every attempt that may have taken effect sets
 * `mayApply`, from which `outcome.ts` labels the error.
 */
import type { Agent } from 'node:http';
import { performance } from 'node:perf_hooks';
import { abortedRefusal, onAbort } from './abort.ts';
import { usesTls } from '../routing/addresses.ts';
import {
  closedRefusal,
  gaveUp,
  judge,
  moreInformative,
  numberHeader,
  refusedWith,
  tlsRefusal,
  type Refusal,
  type Verdict,
} from './answers.ts';
import {
  leftMsOf,
  type Call,
  type CallLimits,
  type CallPolicy,
  type CallResult,
  type Journey,
  type SingleAttempt,
} from './call.ts';
import { attemptMsOf, attemptTimes, hasOneAttempt, waitHeaders } from './attempt-times.ts';
import { ClusterPin } from '../routing/cluster-pin.ts';
import type { FlotillaError } from '../flotilla-error.ts';
import type { Flow } from '../flow-control/flows.ts';
import { HttpExchanger, type HttpAnswer, type HttpFailure } from '../http/http-exchange.ts';
import { clientLimits } from '../limits.ts';
import { Nodes } from '../routing/nodes.ts';
import { changesState, labelledError } from './outcome.ts';
import { Routing, type Target } from '../routing/routing.ts';
import { createAgents } from '../http/tls.ts';
import { TokenGuard, type TokenOptions } from '../http/token-guard.ts';
import { Turns } from '../flow-control/turns.ts';
import { patienceOf } from '../flow-control/wait-queue.ts';

export type { Call, CallLimits, CallPolicy, CallResult };

/** What to do next: a wait of so many ms comes first, and `look` means to choose a node anew. */
type Next = { readonly type: 'follow' } | { readonly type: 'look'; readonly waitMs: number };

/** Another node would only pass the request on to the same leader. */
const refusedByLeader: ReadonlySet<string> = new Set([
  'overloaded',
  'disk_full',
  'request_in_progress',
  'txn_conflict',
]);

export interface CallerOptions extends TokenOptions {
  readonly servers: readonly string[];
  readonly connectionsPerNode: number;
  readonly failFast: boolean;
  readonly clusterId?: string | undefined;
  /** The trusted CAs as PEM, if `servers` use TLS. */
  readonly ca?: readonly string[] | undefined;
  /** Opens the connections of all calls except watches, and is destroyed on close. A joining node passes its own. */
  readonly agent?: Agent;
}

export class Caller {
  /** Shared with watches, which open their own connections. */
  readonly pin: ClusterPin;
  readonly routing: Routing;
  readonly guard: TokenGuard;
  readonly #exchanger: HttpExchanger;
  readonly #nodes: Nodes;
  readonly #turns: Turns;
  readonly #failFast: boolean;
  readonly #sleepers = new Set<() => void>();
  #closed = false;

  constructor(options: CallerOptions) {
    const { servers, connectionsPerNode, failFast, clusterId, ca, agent } = options;
    const nowMs = (): number => performance.now();
    const guard = new TokenGuard(servers, options);
    const agents = createAgents(servers.some(usesTls), ca);
    this.#exchanger = new HttpExchanger(connectionsPerNode, { ...agents, calls: agent ?? agents.calls });
    this.#turns = new Turns(this.#exchanger.connections);
    this.#nodes = new Nodes(servers, nowMs);
    this.pin = new ClusterPin(this.#exchanger, this.#nodes, guard, clusterId);
    this.routing = new Routing({ pin: this.pin, guard, exchanger: this.#exchanger, nodes: this.#nodes });
    this.guard = guard;
    this.#failFast = failFast;
  }

  /** Shared with what has an exchange of its own: whom to ask, and who failed lately. */
  get nodes(): Nodes {
    return this.#nodes;
  }

  /** `node` has just answered: it may know others by now. */
  learnNodes(node: string): void {
    void this.routing.loader.maybeLoad(node);
  }

  /** The answer with the result (2xx). Throws a FlotillaError for everything else. */
  call(call: Call): Promise<CallResult> {
    const journey = this.#begin(call);
    const { signal } = call;
    if (signal === undefined) return this.#run(journey);
    // An attempt in flight runs to its end, which keeps its connection usable. `#run` starts no further one.
    return new Promise((resolve, reject) => {
      const abort = (): void =>
        reject(labelledError(abortedRefusal(signal), call, journey.mayApply || journey.sending));
      const stopListening = onAbort(signal, abort);
      this.#run(journey).finally(stopListening).then(resolve, reject);
    });
  }

  async #run(journey: Journey): Promise<CallResult> {
    const { signal, defaultTimeout, deadlineAtMs, timeoutMs, waitMs = 0, unqueued } = journey.call;
    if (defaultTimeout === true && deadlineAtMs === undefined) {
      // This may be the first call of a burst, and nothing is sent until the application has made the last one.
      await Promise.resolve();
      journey.deadlineAtMs = performance.now() + timeoutMs + waitMs;
    }
    for (;;) {
      const wasStalled = journey.isStalled;
      if (wasStalled && !this.#closed && signal?.aborted !== true) await this.#waitForKey(journey);
      if (this.#closed) throw this.#error(journey, closedRefusal);
      if (signal?.aborted === true) throw this.#error(journey, abortedRefusal(signal));
      if (leftMsOf(journey) <= 0) throw this.#giveUp(journey);
      const flow = unqueued === true ? undefined : (this.#maybeTakeTurn(journey) ?? (await this.#takeTurn(journey)));
      const { node } = journey.target;
      const [sentAtMs, leftMs] = [performance.now(), leftMsOf(journey)];
      const tokenVersion = this.guard.version;
      journey.sending = true;
      const answer = await this.#send(journey, leftMs);
      journey.sending = false;
      const verdict = answer.type === 'failure' ? undefined : verdictOf(journey, answer);
      const isServed = verdict !== undefined && isFinal(verdict);
      if (flow !== undefined) this.#turns.end(flow, journey, { answer, isServed, sentAtMs });
      if (wasStalled && isServed) this.#turns.keyReleased(journey);
      if (tokenVersion !== this.guard.version && needsOtherToken(journey.call, verdict)) continue;
      const next =
        answer.type === 'failure'
          ? this.#failed(journey, answer, leftMs)
          : this.#answered(journey, answer, verdict as Verdict);
      if (next === 'result') {
        const result = answer as HttpAnswer;
        return journey.mayApply ? { ...result, resent: true } : result;
      }
      if (next.type === 'follow') continue;
      if (verdict?.type === 'refused' && verdict.refusal.code === 'no_leader') {
        // The calls that are queued behind this one may expire without an attempt of their own.
        if (flow !== undefined) flow.obstacle = verdict.refusal;
        journey.call.onNoLeader?.(verdict.refusal);
      }
      journey.refusedBy.add(node);
      if (this.#failFast && this.#nodes.allFailed()) throw this.#giveUp(journey);
      await this.#pause(journey, next.waitMs);
      journey.target = this.#choose(journey);
    }
  }

  /**
   * Sends a request without retries. Never rejects. `mayApply` is false if the request certainly had no effect, and
   * `status` is that of the response, if one was received in full.
   */
  async attempt(
    node: string,
    single: SingleAttempt,
  ): Promise<{ readonly mayApply: boolean; readonly status?: number }> {
    const { path, body, deadlineAtMs, onLine } = single;
    const times = attemptTimes(single, {
      leftMs: single.timeoutMs,
      isOnlyNode: this.#nodes.count === 1,
      isFirst: true,
    });
    const isTaken = !this.#closed && (await this.#exchanger.connections.take(node, patienceOf(times.timeoutMs)));
    if (!isTaken) return { mayApply: false };
    const nodeMs = Math.min(times.silenceMs, deadlineAtMs - performance.now());
    const headers = { 'Content-Type': 'application/json', ...waitHeaders(nodeMs) };
    const { connectTimeoutMs } = clientLimits;
    const answer = await this.pin.send({
      method: 'POST',
      node,
      path,
      headers,
      body,
      ...times,
      connectTimeoutMs,
      onLine,
    });
    if (answer.type === 'failure') {
      if (!answer.onOldConnection) {
        this.#nodes.failed(node, answer.reason, answer.tlsFailed);
        this.routing.leaders.dropNode(node);
      }
      return { mayApply: !answer.neverSent && answer.noEffect !== true };
    }
    if (answer.headers['flotilla-node'] !== undefined) this.#nodes.answered(node);
    const verdict = judge(answer, node);
    return { mayApply: verdict.type === 'result' || verdict.refusal.outcome === 'unknown', status: answer.status };
  }

  /** Calls under way fail with `closed`. */
  close(): void {
    this.#closed = true;
    this.#turns.close();
    this.#exchanger.close();
    for (const wake of this.#sleepers) wake();
  }

  #begin(call: Call): Journey {
    const journey: Journey = {
      call,
      deadlineAtMs: call.deadlineAtMs ?? performance.now() + call.timeoutMs + (call.waitMs ?? 0),
      target: { node: '', forward: false },
      redirects: 0,
      attempts: 0,
      metOldConnection: false,
      mayApply: call.sentBefore === true,
      sending: false,
      refusedBy: new Set(),
      last: call.earlier,
      isStalled: call.earlier?.stalled === true,
    };
    if (call.avoid !== undefined) journey.refusedBy.add(call.avoid);
    journey.target = this.#choose(journey);
    return journey;
  }

  #choose({ call, refusedBy }: Journey): Target {
    const { routing } = this;
    return call.key === undefined
      ? routing.anyNode(refusedBy)
      : routing.choose(routing.leaders.partitionOf(call.key), refusedBy);
  }

  async #waitForKey(journey: Journey): Promise<void> {
    journey.isStalled = false;
    // A wait that ends without a turn has used up the call's time, which the timer may see a little early.
    if (!(await this.#turns.waitForKey(journey))) journey.deadlineAtMs = -Infinity;
    journey.refusedBy.clear();
    journey.target = this.#choose(journey);
  }

  #maybeTakeTurn(journey: Journey): Flow | undefined {
    const flow = this.#turns.flowOf(journey);
    if (journey.last !== undefined && this.#turns.isTooLate(flow, journey)) throw this.#giveUp(journey);
    return this.#turns.maybeTake(flow, journey) ? flow : undefined;
  }

  /** Throws if the call cannot be sent in time. No node was asked, so that says nothing about the node. */
  async #takeTurn(journey: Journey): Promise<Flow> {
    const { signal } = journey.call;
    for (;;) {
      const flow = this.#turns.flowOf(journey);
      const isTaken = await this.#turns.take(flow, journey);
      const isWanted = isTaken && !this.#closed && signal?.aborted !== true && !this.#turns.isTooLate(flow, journey);
      const better = isWanted ? this.#betterTarget(journey) : undefined;
      if (isWanted && better === undefined) return flow;
      const refusal = journey.last === undefined && !isWanted ? this.#turns.refusal(flow, journey) : undefined;
      if (isTaken) this.#turns.giveBack(flow, journey);
      if (signal?.aborted === true) throw this.#error(journey, abortedRefusal(signal));
      if (better === undefined) throw refusal && !this.#closed ? this.#error(journey, refusal) : this.#giveUp(journey);
      journey.target = better;
    }
  }

  /** The calls ahead of this one may have found that the node does not respond, or which node leads. */
  #betterTarget(journey: Journey): Target | undefined {
    const { target, call, redirects, refusedBy } = journey;
    if (this.#nodes.isCooling(target.node) && this.#nodes.hasRested(refusedBy)) return this.#choose(journey);
    if (call.key === undefined || redirects > 0) return undefined;
    const now = this.#choose(journey);
    return now.node === target.node && now.leaderless === target.leaderless ? undefined : now;
  }

  #send({ call, target, attempts }: Journey, leftMs: number): Promise<HttpAnswer | HttpFailure> {
    const { connectTimeoutMs, trustedIdleMs } = clientLimits;
    const isOnlyNode = this.#nodes.count === 1;
    const isOnlyAttempt = hasOneAttempt(call, isOnlyNode);
    // It could not recover from a dead connection, so it avoids those that have been idle.
    if (isOnlyAttempt) this.#exchanger.pooled.discardIdle(performance.now() - trustedIdleMs, target.node);
    const { timeoutMs, silenceMs } = isOnlyAttempt
      ? { timeoutMs: leftMs, silenceMs: leftMs }
      : attemptTimes(call, { leftMs, isOnlyNode, isFirst: attempts === 0 });
    const headers: Record<string, string> = { ...call.headers, ...waitHeaders(silenceMs) };
    if (target.forward) headers['Flotilla-Route'] = 'forward';
    if (call.idempotencyKey !== undefined) headers['Idempotency-Key'] = call.idempotencyKey;
    const { method, path, body, upload, unqueued } = call;
    call.onAttempt?.(target.node);
    return this.pin.send({
      method,
      node: target.node,
      path,
      headers,
      body,
      upload,
      timeoutMs,
      silenceMs,
      connectTimeoutMs,
      unqueued,
    });
  }

  /** `leftMs`: of the call's time, as the attempt began. */
  #failed(journey: Journey, failure: HttpFailure, leftMs: number): Next {
    const { node } = journey.target;
    const { reason, neverSent, timedOut, onOldConnection, cause } = failure;
    // Who had less time than others get has not failed.
    const cutShort = timedOut && leftMs < attemptMsOf(journey.call);
    if (changesState(journey.call) && !neverSent && failure.noEffect !== true) journey.mayApply = true;
    if (journey.call.once === true && journey.mayApply) {
      if (!cutShort) this.#nodes.failed(node, reason);
      const detail = `No response from ${node}: ${reason}.`;
      const code = timedOut ? 'deadline_exceeded' : 'unreachable';
      throw this.#error(journey, { code, detail, outcome: 'unknown', retryable: false, cause });
    }
    if (onOldConnection && !journey.metOldConnection) {
      journey.metOldConnection = true;
      return { type: 'follow' };
    }
    // What had come of earlier attempts tells more; and a first one with so little time had waited for its turn. Only who was knocked at in vain for
    // as long as ever has failed.
    const notLetIn = neverSent && leftMs >= clientLimits.connectTimeoutMs;
    if (cutShort && (journey.last !== undefined || !notLetIn)) return { type: 'look', waitMs: 0 };
    this.#nodes.failed(node, reason, failure.tlsFailed);
    this.routing.leaders.dropNode(node);
    if (this.#nodes.blockedByTls()) throw this.#error(journey, tlsRefusal(this.#nodes.describe(), cause));
    const code = timedOut && !neverSent ? 'deadline_exceeded' : 'unreachable';
    const refusal: Refusal = { code, detail: '', outcome: 'not_applied', retryable: true, cause };
    journey.last = moreInformative(journey.last, refusal);
    return { type: 'look', waitMs: 0 };
  }

  #answered(journey: Journey, answer: HttpAnswer, verdict: Verdict): Next | 'result' {
    const { node } = journey.target;
    const { key } = journey.call;
    const { headers } = answer;
    if (headers['flotilla-node'] !== undefined) this.#nodes.answered(node);
    // A proxy may refuse an upload after it has passed a part of it on.
    else if (journey.call.upload !== undefined) journey.mayApply = true;
    if (verdict.type === 'redirect') return this.#redirected(journey, verdict, headers);
    if (isFinal(verdict) && key !== undefined) this.routing.learn(node, key, headers);
    if (verdict.type === 'result') return 'result';
    const { refusal, again } = verdict;
    const isOldNode = journey.call.newRoute === true && refusal.code === 'route_not_found';
    if (isOldNode && this.#nodes.hasRested(new Set([...journey.refusedBy, node]))) return { type: 'look', waitMs: 0 };
    // What may pass after minutes, or never, is not waited for here.
    if (!again || refusal.code === 'change_refused' || refusal.code === 'lock_held')
      throw this.#error(journey, refusal);
    if (changesState(journey.call) && refusal.outcome === 'unknown') journey.mayApply = true;
    if (journey.call.once === true && journey.mayApply) throw this.#error(journey, refusal);
    journey.last = moreInformative(journey.last, refusal);
    journey.isStalled = refusal.stalled === true;
    if (journey.isStalled) return { type: 'follow' };
    const retryAfterMs = refusal.retryAfterMs ?? 0;
    if (refusal.code === 'shutting_down') this.#nodes.restFor(node, retryAfterMs);
    const elsewhere = !refusedByLeader.has(refusal.code);
    const partition = numberHeader(headers, 'flotilla-partition');
    if (elsewhere && partition !== undefined) this.routing.leaders.drop(partition, node);
    const othersLeft = this.#nodes.hasRested(new Set([...journey.refusedBy, node]));
    return { type: 'look', waitMs: elsewhere && othersLeft ? 0 : retryAfterMs };
  }

  #redirected(
    journey: Journey,
    { node: location, refusal }: { readonly node: string; readonly refusal: Refusal },
    headers: HttpAnswer['headers'],
  ): Next {
    const { node: asked } = journey.target;
    journey.redirects += 1;
    if (journey.redirects > clientLimits.redirectsMax) {
      journey.redirects = 0;
      const detail = "Too many redirects: the nodes disagree about this key's leader. Retry shortly.";
      journey.last = moreInformative(journey.last, { ...refusal, detail });
      return { type: 'look', waitMs: refusal.retryAfterMs ?? 0 };
    }
    journey.target = this.routing.redirected(asked, location, headers);
    return { type: 'follow' };
  }

  /** Waits as asked, or as long as its attempts call for when nobody fresh is left; throws when the deadline comes first. */
  async #pause(journey: Journey, askedMs: number): Promise<void> {
    journey.attempts += 1;
    const fresh = this.#nodes.hasRested(journey.refusedBy);
    const waitMs = Math.max(askedMs, fresh ? 0 : backOffMs(journey.attempts));
    if (!fresh || askedMs > 0) journey.refusedBy.clear();
    if (waitMs === 0) return;
    if (performance.now() + waitMs >= journey.deadlineAtMs) throw this.#giveUp(journey);
    await this.#sleep(waitMs);
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#sleepers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, ms);
      this.#sleepers.add(wake);
    });
  }

  #giveUp(journey: Journey): FlotillaError {
    if (this.#closed) return this.#error(journey, closedRefusal);
    const { last, call } = journey;
    return this.#error(journey, gaveUp(last, { tried: this.#nodes.describe(), timeoutMs: call.timeoutMs }));
  }

  #error(journey: Journey, refusal: Refusal): FlotillaError {
    return labelledError(refusal, journey.call, journey.mayApply);
  }
}

function verdictOf({ call, target }: Journey, answer: HttpAnswer): Verdict {
  const problem = answer.status === 200 ? call.problemIn?.(answer) : undefined;
  return problem === undefined ? judge(answer, target.node) : refusedWith(problem);
}

/** An upload cannot be sent again. */
function needsOtherToken({ upload }: Call, verdict: Verdict | undefined): boolean {
  if (upload !== undefined || verdict?.type !== 'refused') return false;
  return verdict.refusal.code === 'unauthenticated' && verdict.refusal.outcome === 'not_applied';
}

function isFinal(verdict: Verdict): boolean {
  return verdict.type === 'result' || (verdict.type === 'refused' && !verdict.again);
}

function backOffMs(attempts: number): number {
  const { backOffMsMin, backOffMsMax } = clientLimits;
  return Math.min(backOffMsMax, backOffMsMin * 2 ** attempts) * (0.5 + Math.random() / 2);
}
