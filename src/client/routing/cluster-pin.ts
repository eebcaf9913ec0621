/**
 * Keeps a store in one cluster when addresses are reused. Every request of the store passes through here, and an
 * address outside the cluster is reported as a connection failure, so callers move on as they do from a dead node.
 *
 * Safety rests on three checks:
 * 1. Each request names the pinned id in `Flotilla-Cluster`. A node of another cluster refuses it before routing.
 * 2. Other servers ignore that header, so an address must identify itself before its first request and again after
 *    its connections were lost. A process cannot be replaced without losing its connections.
 * 3. A response that names another cluster is discarded.
 *
 * The token is added only here, after check 2 and only for addresses that `TokenGuard` trusts. Probes never carry it.
 */
import { performance } from 'node:perf_hooks';
import { errorTable } from '../../api/errors.ts';
import { hostNames } from '../../base/host-names.ts';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import { hostOf } from '../http/addresses.ts';
import { identify, plaintextRefused, unjoinedReason, type Identity } from './cluster-identity.ts';
import { exceedsProxyLimit, foreignReason } from '../http/foreign-response.ts';
import { failureOf, type NodeResponse, type HttpFailure, type HttpRequest } from '../http/exchange.ts';
import type { HttpExchanger } from '../http/exchanger.ts';
import type { LoopStalls } from '../http/loop-stalls.ts';
import { clientLimits } from '../limits.ts';
import type { FlotillaError } from '../flotilla-error.ts';
import { clientName } from './client-name.ts';
import { ClusterVote } from './cluster-vote.ts';
import { FirstContact } from './first-contact.ts';
import type { Nodes } from './nodes.ts';
import { detectReplacement } from './replaced-cluster.ts';
import { openLines, type LineStream } from '../http/stream-exchange.ts';
import type { TokenGuard } from '../http/token-guard.ts';
import { TimeoutLimit } from './timeout-limit.ts';

/** Calls share one identity check per address, so it has a timeout of its own. */
const identifyTimeoutMs = 5000;
/**
 * The least time that the configured addresses get to vote. A call with a long timeout gives them `identifyTimeoutMs`.
 * It is below the default timeout, so that a first call still succeeds if most addresses are frozen.
 */
const voteMsMin = 3000;
/** The time for one machine to identify itself, while its host name has others to try. */
const machineTimeoutMs = 1500;

/** Takes the place of the response to a request that was not sent. */
type Rejection = NodeResponse | HttpFailure;

interface Check {
  readonly result: Promise<Rejection | undefined>;
  /** The address has neither responded nor failed yet. */
  isPending: boolean;
  /** Starts the checks of other addresses. */
  rivalsTimer?: NodeJS.Timeout;
}

export class ClusterPin {
  readonly stalls: LoopStalls;
  /** Nodes share their time fairly among clients, which they could not tell apart by their connections. */
  readonly #clientId = clientName();
  readonly #exchanger: HttpExchanger;
  readonly #nodes: Nodes;
  readonly #guard: TokenGuard;
  #clusterId: string | undefined;
  #hasMetOtherCluster = false;
  readonly #vote: ClusterVote;
  readonly #firstContact: FirstContact;
  readonly #checks = new Map<string, Check>();
  readonly #timeoutLimit = new TimeoutLimit();
  /** Configured addresses that have never identified themselves: they may be proxies that expose only some routes. */
  readonly #possibleProxies: Set<string>;

  /** Without `clusterId`, the first call pins the cluster that most configured addresses belong to. */
  constructor(exchanger: HttpExchanger, nodes: Nodes, guard: TokenGuard, clusterId: string | undefined) {
    this.stalls = exchanger.stalls;
    this.#exchanger = exchanger;
    this.#nodes = nodes;
    this.#guard = guard;
    this.#clusterId = clusterId;
    // A token goes only to an address that has identified itself.
    this.#possibleProxies = new Set(guard.hasToken ? [] : nodes.named);
    this.#vote = new ClusterVote(nodes.named, (node, timeoutMs) => this.#identify(node, timeoutMs));
    this.#firstContact = new FirstContact({
      named: nodes.named,
      clusterId,
      identify: (node) => this.#identify(node, identifyTimeoutMs),
      pin: (found) => (this.#clusterId ??= found),
    });
    exchanger.onSuspect = (node) => this.#suspect(node);
  }

  /** Undefined until a call has pinned the cluster. */
  get clusterId(): string | undefined {
    return this.#clusterId;
  }

  get tokenVersion(): number {
    return this.#guard.version;
  }

  /** Like `HttpExchanger.send`: returns the connection that the caller took, and never rejects. */
  async send(request: HttpRequest): Promise<NodeResponse | HttpFailure> {
    const { node } = request;
    const startedAtMs = performance.now();
    const isVerified = this.#exchanger.pooled.sessionWith(node)?.verified === true && this.#guard.allows(node);
    // Like a stream, an upload has its own connection.
    const identified = isVerified && request.upload === undefined ? request : await this.#awaitIdentity(request);
    if ('type' in identified) {
      // Deferred, so that the caller records the failure before a queued call chooses its node.
      if (request.unqueued !== true) setImmediate(() => this.#exchanger.connections.giveBack(node));
      return this.#markOwnStall(identified, startedAtMs);
    }
    const sent = this.#timeoutLimit.apply(identified);
    const response = await this.#exchanger.send(this.#pinned(sent));
    return this.#markOwnStall(this.#checkResponse(sent, response) ?? response, startedAtMs);
  }

  /** Like `openLines`. Always checks: a stream has its own connection, so it would not notice dead pooled ones. */
  async openLines(request: HttpRequest, signal: AbortSignal): Promise<LineStream | NodeResponse | HttpFailure> {
    const startedAtMs = performance.now();
    const identified = await this.#awaitIdentity(request, signal);
    if ('type' in identified) return this.#markOwnStall(identified, startedAtMs);
    const sent = this.#timeoutLimit.apply(identified);
    const response = await openLines(this.#pinned(sent), this.#exchanger.pooled.dialerFor(request.node), signal);
    const failure = this.#checkResponse(sent, response);
    if (failure !== undefined && response.type === 'stream') response.close();
    return this.#markOwnStall(failure ?? response, startedAtMs);
  }

  /**
   * For loops without a deadline: the error to end with if another cluster has replaced this one. Undefined if it has
   * not, or if the addresses cannot be checked in time. Never rejects.
   */
  async replacement(timeoutMs = 2 * identifyTimeoutMs, signal?: AbortSignal): Promise<FlotillaError | undefined> {
    if (!this.#hasMetOtherCluster || this.#exchanger.isClosed) return undefined;
    const detecting = detectReplacement(this.#nodes, (node) => this.#check(node).result);
    const result = await within(detecting, { timeoutMs }, signal);
    return result instanceof Error ? result : undefined;
  }

  /** Marks a timeout during which this process stalled. */
  #markOwnStall<Result extends LineStream | NodeResponse | HttpFailure>(result: Result, startedAtMs: number): Result {
    const isOwnStall = result.type === 'failure' && result.timedOut && this.stalls.endedAtMs > startedAtMs;
    return isOwnStall ? { ...result, blameless: true } : result;
  }

  /** If a host name stands for several machines, they are asked in turn until one is a node of the cluster. */
  async #identify(node: string, timeoutMs: number): Promise<Identity> {
    const host = hostOf(node);
    const deadlineAtMs = performance.now() + timeoutMs;
    for (let asked = 1; ; asked += 1) {
      const hasNext = (): boolean => asked < hostNames.machineCount(host) && performance.now() < deadlineAtMs;
      const identity = await this.#identifyOne(node, hasNext() ? Math.min(timeoutMs, machineTimeoutMs) : timeoutMs);
      if (!hasNext() || !this.#callsForNextMachine(node, identity)) return identity;
      // A failed attempt has demoted its address already.
      if (identity.type !== 'failure') this.#exchanger.pooled.leaveResponder(node);
    }
  }

  #callsForNextMachine(node: string, identity: Identity): boolean {
    switch (identity.type) {
      case 'node':
        return identity.clusterId === '' || identity.clusterId !== (this.#clusterId ?? identity.clusterId);
      case 'unidentified':
        return identity.status >= 500 || !this.#possibleProxies.has(node);
      case 'answer':
        return true;
      case 'failure':
        // A connection is refused only after all machines were tried.
        return identity.abandoned !== true && (!identity.neverSent || identity.timedOut || identity.tlsFailed === true);
    }
  }

  /** Like `identify`, but a timeout that is not the address's fault does not count. */
  async #identifyOne(node: string, timeoutMs: number): Promise<Identity> {
    for (;;) {
      const startedAtMs = performance.now();
      const identity = await identify(this.#exchanger, node, timeoutMs);
      if (identity.type !== 'failure' || identity.abandoned === true) return identity;
      if (this.#markOwnStall(identity, startedAtMs).blameless !== true) return identity;
    }
  }

  #pinned(request: HttpRequest): HttpRequest {
    if (this.#clusterId === undefined) return request;
    const headers = { 'Flotilla-Cluster': this.#clusterId, 'Flotilla-Client': this.#clientId, ...request.headers };
    this.#guard.authorize(request.node, headers);
    return { ...request, headers };
  }

  /** Waits for the identity check of the address, and returns the request with the time that it has left. */
  async #awaitIdentity(request: HttpRequest, signal?: AbortSignal): Promise<HttpRequest | Rejection> {
    const { node } = request;
    let { timeoutMs } = request;
    if (!this.#guard.allows(node)) return { ...failureOf('is not a member of the cluster'), noEffect: true };
    this.stalls.connecting();
    if (!hostNames.hasAddress(hostOf(node))) {
      // Nothing is sent until the application yields; that time does not count against DNS either.
      await Promise.resolve();
      const startedAtMs = performance.now();
      const isCanceled = (): boolean => this.#exchanger.isClosed || signal?.aborted === true;
      const failure = await waitForAddress(node, this.#nodes, { timeoutMs, isCanceled });
      if (failure !== undefined) return failure;
      timeoutMs = Math.max(1, timeoutMs - (performance.now() - startedAtMs));
    }
    const check = this.#check(node, request.timeoutMs);
    // Nothing is sent until the application yields; that time does not count against the node.
    await Promise.resolve();
    const deadlineAtMs = performance.now() + timeoutMs;
    if (request.background !== true) this.#race(node, check);
    const result = request.reroutable === true ? this.#firstContact.unlessOvertaken(node, check) : check.result;
    const rejection = await within(result, { timeoutMs, background: request.background }, signal);
    if (rejection?.type === 'failure' && rejection.overtaken !== true) {
      const awaitsVote = rejection.timedOut && !check.isPending && this.#checks.get(node) === check;
      return this.#failed(node, { ...rejection, noEffect: true, blameless: awaitsVote });
    }
    if (rejection !== undefined) return rejection;
    this.stalls.connected();
    return { ...request, timeoutMs: Math.max(1, deadlineAtMs - performance.now()) };
  }

  /** Starts the identity check of an address, or joins the one in flight. `timeoutMs` matters only to the vote. */
  #check(node: string, timeoutMs = voteMsMin): Check {
    const running = this.#checks.get(node);
    if (running !== undefined) return running;
    const voteMs = Math.min(identifyTimeoutMs, Math.max(voteMsMin, timeoutMs));
    const result = this.#identify(node, identifyTimeoutMs).then((identity) => {
      check.isPending = false;
      clearTimeout(check.rivalsTimer);
      return this.#judge(node, identity, voteMs);
    });
    if (this.#clusterId === undefined && this.#checks.size === 0) this.#vote.askOthers(node, voteMs);
    const check: Check = { result: result.finally(() => this.#checks.delete(node)), isPending: true };
    this.#checks.set(node, check);
    return check;
  }

  /**
   * A frozen node accepts connections, so only a comparison tells it from a slow network or a busy client. If another
   * address passes its check first, in spite of this one's head start, the requests to this one time out at once.
   *
   * Safety: only the moment of the timeout changes. A request that waits for the check has not been sent, and one that
   * was sent counts as possibly applied, as after any timeout.
   */
  #race(node: string, check: Check): void {
    if (!check.isPending) return;
    const askRivals = (): void => {
      if (!check.isPending) return;
      for (const rival of this.#rivalsOf(node)) {
        void this.#check(rival).result.then((rejection) => {
          const isNode = rejection === undefined && !this.#possibleProxies.has(rival);
          if (isNode && check.isPending) this.#exchanger.abandon(node);
        });
      }
    };
    // A check on a new connection takes a round trip each for TCP, TLS and the request.
    const headStartMs = clientLimits.headStartMs + 3 * (this.#nodes.distances.msTo(node) ?? 0);
    check.rivalsTimer ??= setTimeout(() => setImmediate(askRivals), headStartMs).unref();
  }

  /** A request is slow. Unless the node is responding to others, it may have frozen since its check. */
  #suspect(node: string): void {
    const respondedAtMs = this.#exchanger.pooled.sessionWith(node)?.respondedAtMs ?? -Infinity;
    const isQuiet = performance.now() - respondedAtMs >= clientLimits.headStartMs;
    if (isQuiet && this.#rivalsOf(node).length > 0) this.#race(node, this.#check(node));
  }

  #rivalsOf(node: string): string[] {
    const allowed = this.#nodes.alternativesTo(node).filter((other) => this.#guard.allows(other));
    return allowed.slice(0, clientLimits.rivalsMax);
  }

  async #judge(node: string, identity: Identity, voteMs: number): Promise<Rejection | undefined> {
    if (identity.type === 'failure' || identity.type === 'answer') return identity;
    const session = this.#exchanger.pooled.sessionWith(node);
    if (identity.type === 'unidentified') {
      if (!this.#possibleProxies.has(node)) return notANode(identity.status);
    } else if (identity.clusterId === '') {
      const isUsable = this.#clusterId === undefined && !this.#guard.hasToken;
      return isUsable ? undefined : failureOf(unjoinedReason);
    } else {
      this.#possibleProxies.delete(node);
      if (this.#clusterId === undefined) {
        const winner = await this.#vote.decide({ node, clusterId: identity.clusterId }, voteMs);
        this.#clusterId ??= winner;
      }
      if (identity.clusterId !== this.#clusterId) return this.#wrongCluster(identity.clusterId);
      this.#firstContact.made();
    }
    if (session !== undefined) session.verified = true;
    return undefined;
  }

  /** The failure to report instead of `response`, if any. */
  #checkResponse(request: HttpRequest, response: LineStream | NodeResponse | HttpFailure): HttpFailure | undefined {
    const failure = response.type === 'failure' ? response : this.#checkSender(request, response);
    if (failure !== undefined) return this.#failed(request.node, failure);
    return response.type === 'answer' ? this.#timeoutLimit.maybeLearn(request, response) : undefined;
  }

  /** After any failure but a slow response, the address must identify itself again. */
  #failed(node: string, failure: HttpFailure): HttpFailure {
    if (failure.timedOut && !failure.neverSent) return failure;
    const session = this.#exchanger.pooled.sessionWith(node);
    if (session !== undefined) session.verified = false;
    return failure;
  }

  #checkSender({ node, upload }: HttpRequest, response: LineStream | NodeResponse): HttpFailure | undefined {
    const refused = response.type === 'answer' ? plaintextRefused(response) : undefined;
    if (refused !== undefined) return refused;
    const { status, headers } = response;
    if (headers['flotilla-node'] === undefined) {
      // A node that is known to work may take a request that is too large for this proxy. An upload cannot be resent.
      if (exceedsProxyLimit(status)) {
        return upload === undefined && this.#nodes.hasUsable(node)
          ? { ...notANode(status), noEffect: true }
          : undefined;
      }
      // With no other address left to try, the caller reports the response itself.
      return this.#nodes.hasAvailable(new Set([node])) ? notANode(status) : undefined;
    }
    const clusterId = headers['flotilla-cluster'];
    if (typeof clusterId !== 'string') return undefined;
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId) return undefined;
    return { ...this.#wrongCluster(clusterId), noEffect: status === errorTable.wrong_cluster.status };
  }

  #wrongCluster(found: string): HttpFailure {
    this.#hasMetOtherCluster = true;
    const reason = `belongs to cluster ${found}, but this client is pinned to cluster ${this.#clusterId ?? ''}`;
    return { ...failureOf(reason), foreign: 'cluster' };
  }
}

/**
 * Resolves with undefined once `node` has an address, but gives up early if another node already has one. After a
 * failure, the lookup continues for a later attempt.
 */
async function waitForAddress(
  node: string,
  nodes: Nodes,
  { timeoutMs, isCanceled }: { readonly timeoutMs: number; readonly isCanceled: () => boolean },
): Promise<HttpFailure | undefined> {
  const host = hostOf(node);
  const deadlineAtMs = performance.now() + timeoutMs;
  hostNames.refresh(host);
  for (;;) {
    await hostNames.settled(host, Math.min(clientLimits.nameWaitMs, deadlineAtMs - performance.now()));
    if (hostNames.hasAddress(host)) return undefined;
    if (!hostNames.isPending(host) || nodes.hasResolved() || isCanceled() || performance.now() >= deadlineAtMs) {
      return { ...failureOf(hostNames.problem(host) ?? 'DNS lookup failed'), neverSent: true };
    }
    // Slow names are then looked up concurrently, so that their delays do not add up.
    nodes.resolveNames();
  }
}

/** Stops waiting for `check` after `timeoutMs` or on abort. The check continues for other calls. */
function within<Result>(
  check: Promise<Result>,
  { timeoutMs, background }: Pick<HttpRequest, 'timeoutMs' | 'background'>,
  signal?: AbortSignal,
): Promise<Result | HttpFailure> {
  return new Promise((resolve) => {
    const finish = (result: Result | HttpFailure): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', giveUp);
      resolve(result);
    };
    const giveUp = (): void =>
      finish({ ...failureOf(`no response within ${Math.round(timeoutMs)} ms`), timedOut: true });
    // Pending input is read first: this process may be the one that was slow.
    const timer = setTimeout(() => setImmediate(giveUp), Math.max(1, timeoutMs));
    if (background === true) timer.unref();
    signal?.addEventListener('abort', giveUp);
    if (signal?.aborted === true) giveUp();
    void check.then(finish);
  });
}

function notANode(status: number): HttpFailure {
  const failure = failureOf(foreignReason(status));
  const isTemporary = status >= 500 || status === 408 || status === 429;
  return isTemporary ? failure : { ...failure, foreign: 'server' };
}
