/**
 * Runs one call: chooses a node, follows redirects and retries until the deadline.
 *
 * Safety: a write is resent only as its `RetryPolicy` allows, and every attempt that may have taken effect sets
 * `mayApply`, from which `outcome.ts` labels the error.
 */
import type { Agent } from 'node:http';
import { performance } from 'node:perf_hooks';
import type { Problem } from '../api/errors.ts';
import { abortedRefusal, onAbort } from './abort.ts';
import { usesTls } from './addresses.ts';
import {
  closedRefusal,
  gaveUp,
  judge,
  noFreeConnection,
  numberHeader,
  refusedWith,
  tlsRefusal,
  type Refusal,
} from './answers.ts';
import { ClusterPin } from './cluster-pin.ts';
import type { FlotillaError } from './flotilla-error.ts';
import { HttpExchanger, type HttpAnswer, type HttpFailure } from './http-exchange.ts';
import { clientLimits } from './limits.ts';
import { Nodes } from './nodes.ts';
import { changesState, labelledError, type RetryPolicy } from './outcome.ts';
import { Routing, type Target } from './routing.ts';
import { createAgents } from './tls.ts';
import { TokenGuard, type TokenOptions } from './token-guard.ts';

export interface CallLimits {
  readonly timeoutMs: number;
  /**
   * The application set no timeout. The time that it takes to make a burst of calls then does not count, nor does time
   * spent queued behind the store's own calls as long as those succeed. A burst of any size therefore completes.
   */
  readonly defaultTimeout?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Set for a call that has already spent some of its time, on the clock of `performance.now`. */
  readonly deadlineAtMs?: number | undefined;
}

export type CallPolicy = CallLimits & RetryPolicy;

export interface Call extends CallPolicy {
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'POST';
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** A streamed body, for a call with `once`. The timeout applies until the node asks for it. */
  readonly upload?: AsyncIterable<Uint8Array>;
  /** Leads to its partition's leader. Without it any node will do. */
  readonly key?: Uint8Array;
  /** Older nodes lack the route, so `route_not_found` is final only when no other node is left to try. */
  readonly newRoute?: true;
  /** Finds an error inside a successful response, to be retried like an error response. */
  readonly problemIn?: (answer: HttpAnswer) => Problem | undefined;
  /** How long a node may hold the request on purpose. It is added to the timeout of the call and of each attempt. */
  readonly waitMs?: number;
  /** Neither waits for one of the `connectionsPerNode` nor uses one up. */
  readonly unqueued?: true;
  /** A node to try last. */
  readonly avoid?: string | undefined;
  /** Called before each attempt is sent. */
  readonly onAttempt?: (node: string) => void;
}

export interface CallResult extends HttpAnswer {
  /** An attempt before the successful one may also have taken effect. */
  readonly resent?: true;
}

/** A request that is sent once, to a given node. */
export interface SingleAttempt {
  readonly path: string;
  /** JSON. */
  readonly body: Uint8Array;
  /** The timeout of the calls that it carries, of which it gets its share. */
  readonly timeoutMs: number;
  readonly onLine: (line: string) => void;
}

/** One call under way. */
interface Journey {
  readonly call: Call;
  deadlineAtMs: number;
  target: Target;
  redirects: number;
  attempts: number;
  /** It was sent once on a connection that was just being closed. */
  metOldConnection: boolean;
  mayApply: boolean;
  /** An attempt awaits its response. */
  sending: boolean;
  /** Nodes that refused since the last wait. */
  readonly refusedBy: Set<string>;
  last: Refusal | undefined;
}

/** What to do next: a wait of so many ms comes first, and `look` means to choose a node anew. */
type Next = { readonly type: 'follow' } | { readonly type: 'look'; readonly waitMs: number };

/** The others would only send us back to the one that has too much to do or no room, or that still works at the first sending. */
const refusedByLeader: ReadonlySet<string> = new Set(['overloaded', 'disk_full', 'request_in_progress']);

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
  readonly #exchanger: HttpExchanger;
  readonly #nodes: Nodes;
  /** When each node last served a call. */
  readonly #servedAtMs = new Map<string, number>();
  readonly #failFast: boolean;
  readonly #sleepers = new Set<() => void>();
  #closed = false;

  constructor(options: CallerOptions) {
    const { servers, connectionsPerNode, failFast, clusterId, ca, agent } = options;
    const nowMs = (): number => performance.now();
    const guard = new TokenGuard(servers, options);
    const agents = createAgents(servers.some(usesTls), ca);
    this.#exchanger = new HttpExchanger(connectionsPerNode, { ...agents, calls: agent ?? agents.calls });
    this.#nodes = new Nodes(servers, nowMs);
    this.pin = new ClusterPin(this.#exchanger, this.#nodes, guard, clusterId);
    this.routing = new Routing({ pin: this.pin, guard, exchanger: this.#exchanger, nodes: this.#nodes });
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
      if (this.#closed) throw this.#error(journey, closedRefusal);
      if (signal?.aborted === true) throw this.#error(journey, abortedRefusal(signal));
      let leftMs = leftMsOf(journey);
      if (leftMs <= 0) throw this.#giveUp(journey);
      const isFree = unqueued === true || this.#exchanger.connections.maybeTake(journey.target.node);
      if (!isFree) leftMs = await this.#waitForConnection(journey);
      const { node } = journey.target;
      if (!isFree && journey.call.signal?.aborted === true) {
        this.#exchanger.connections.giveBack(node);
        continue;
      }
      journey.sending = true;
      const answer = await this.#send(journey, leftMs);
      journey.sending = false;
      const next = answer.type === 'failure' ? this.#failed(journey, answer, leftMs) : this.#answered(journey, answer);
      if (next === 'result') {
        const result = answer as HttpAnswer;
        return journey.mayApply ? { ...result, resent: true } : result;
      }
      if (next.type === 'follow') continue;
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
    { path, body, timeoutMs: callTimeoutMs, onLine }: SingleAttempt,
  ): Promise<{ readonly mayApply: boolean; readonly status?: number }> {
    const timeoutMs = this.#nodes.count === 1 ? callTimeoutMs : callTimeoutMs * clientLimits.attemptShare;
    if (this.#closed || !(await this.#exchanger.connections.take(node, timeoutMs))) return { mayApply: false };
    const headers = { 'Content-Type': 'application/json', 'Flotilla-Timeout-Ms': nodeTimeout(timeoutMs) };
    const { connectTimeoutMs } = clientLimits;
    const answer = await this.pin.send({
      method: 'POST',
      node,
      path,
      headers,
      body,
      timeoutMs,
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
      last: undefined,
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

  /** Returns how much of the call's time is left then, in ms; throws when that is over. Nobody was asked: it says nothing of the node. */
  async #waitForConnection(journey: Journey): Promise<number> {
    const { connections } = this.#exchanger;
    for (;;) {
      const { node } = journey.target;
      const isTaken = await connections.take(node, leftMsOf(journey));
      if (journey.call.defaultTimeout === true && journey.attempts === 0) {
        const servedAtMs = this.#servedAtMs.get(node) ?? -Infinity;
        journey.deadlineAtMs = Math.max(journey.deadlineAtMs, servedAtMs + journey.call.timeoutMs);
      }
      const leftMs = leftMsOf(journey);
      if (!isTaken && !this.#closed && leftMs >= 1) continue;
      const isWanted = isTaken && !this.#closed && leftMs > 0;
      // Those before it may have found that the node does not answer.
      if (isWanted && !(this.#nodes.isCooling(node) && this.#nodes.hasRested(journey.refusedBy))) return leftMs;
      if (isTaken) connections.giveBack(node);
      if (this.#closed) throw this.#error(journey, closedRefusal);
      const { timeoutMs } = journey.call;
      if (!isWanted) throw this.#error(journey, noFreeConnection(node, { perNode: connections.perNode, timeoutMs }));
      journey.target = this.#choose(journey);
    }
  }

  #send({ call, target }: Journey, leftMs: number): Promise<HttpAnswer | HttpFailure> {
    const { connectTimeoutMs } = clientLimits;
    // With nobody else to ask, or no second asking, there is nothing to keep time for.
    const timeoutMs = this.#nodes.count === 1 || call.once === true ? leftMs : Math.min(leftMs, attemptMsOf(call));
    const headers: Record<string, string> = {
      ...call.headers,
      'Flotilla-Timeout-Ms': nodeTimeout(timeoutMs),
    };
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
    // What a node said tells more than that another one said nothing.
    if (timedOut && journey.last?.status !== undefined) return { type: 'look', waitMs: 0 };
    journey.last = { code, detail: '', outcome: 'not_applied', retryable: true, cause };
    return { type: 'look', waitMs: 0 };
  }

  #answered(journey: Journey, answer: HttpAnswer): Next | 'result' {
    const { node } = journey.target;
    const { key, problemIn } = journey.call;
    const problem = answer.status === 200 ? problemIn?.(answer) : undefined;
    const verdict = problem === undefined ? judge(answer, node) : refusedWith(problem);
    const { headers } = answer;
    if (headers['flotilla-node'] !== undefined) this.#nodes.answered(node);
    if (verdict.type === 'redirect') return this.#redirected(journey, verdict, headers);
    const final = verdict.type === 'result' || !verdict.again;
    if (final) this.#servedAtMs.set(node, performance.now());
    if (final && key !== undefined) this.routing.learn(node, key, headers);
    if (verdict.type === 'result') return 'result';
    const { refusal, again } = verdict;
    const isOldNode = journey.call.newRoute === true && refusal.code === 'route_not_found';
    if (isOldNode && this.#nodes.hasRested(new Set([...journey.refusedBy, node]))) return { type: 'look', waitMs: 0 };
    // What may pass after minutes, or never, is not waited for here.
    if (!again || refusal.code === 'change_refused' || refusal.code === 'lock_held')
      throw this.#error(journey, refusal);
    if (changesState(journey.call) && refusal.outcome === 'unknown') journey.mayApply = true;
    if (journey.call.once === true && journey.mayApply) throw this.#error(journey, refusal);
    journey.last = refusal;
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
      journey.last = {
        ...refusal,
        detail: "Too many redirects: the nodes disagree about this key's leader. Retry shortly.",
      };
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

/** The timeout for the node, which gives up a little earlier so that its reason still arrives. */
function nodeTimeout(timeoutMs: number): string {
  return String(Math.max(1, Math.floor(timeoutMs * clientLimits.answerReturnShare)));
}

/** The time that one node gets while others could be tried. */
function attemptMsOf({ timeoutMs, waitMs = 0 }: Call): number {
  return timeoutMs * clientLimits.attemptShare + waitMs;
}

function leftMsOf({ deadlineAtMs }: Journey): number {
  return deadlineAtMs - performance.now();
}

function backOffMs(attempts: number): number {
  const { backOffMsMin, backOffMsMax } = clientLimits;
  return Math.min(backOffMsMax, backOffMsMin * 2 ** attempts) * (0.5 + Math.random() / 2);
}
