/**
 * Sends the background requests that show whether an address works and how far away it is. No call waits for them.
 * There is no timer: calls start them, and so does a change of the members.
 */
import { performance } from 'node:perf_hooks';
import type { HttpFailure, HttpRequest, NodeResponse } from '../http/exchange.ts';
import type { HttpExchanger } from '../http/exchanger.ts';
import { foreignReason } from '../http/foreign-response.ts';
import type { TokenGuard } from '../http/token-guard.ts';
import { clientLimits } from '../limits.ts';
import type { ClusterPin } from './cluster-pin.ts';
import { isMuchNearer } from './distances.ts';
import type { MapLoader } from './map-loader.ts';
import type { Nodes } from './nodes.ts';

interface ProberParts {
  readonly exchanger: HttpExchanger;
  readonly pin: ClusterPin;
  readonly guard: TokenGuard;
  readonly nodes: Nodes;
  readonly loader: MapLoader;
}

/** However large the cluster is, a store measures with this many probes, and one more for each `requestsPerProbe`. */
const budgetMax = 64;
const requestsPerProbe = 8;
const probesInFlightMax = 4;
/** From its second request to this one, a store reviews the distances each time, but probes only large ones. */
const firstRequests = 16;
const reviewIntervalMs = 20;

export class Prober {
  readonly #parts: ProberParts;
  readonly #probing = new Set<string>();
  /** The nodes that got a request since the last review. */
  readonly #recentTargets = new Set<string>();
  #budget = budgetMax;
  #requests = 0;
  #reviewAtMs = 0;

  constructor(parts: ProberParts) {
    this.#parts = parts;
  }

  /** Finds out whether an address works. Returns whether it sent a probe. */
  maybeCheck(node: string): boolean {
    return !this.#parts.nodes.isCooling(node) && this.#maybeProbe(node);
  }

  /** No proven address is left for a call. The others are probed even while they cool down, as one may have started. */
  checkUnproven(): void {
    for (const node of this.#parts.nodes.unproven()) this.#maybeProbe(node);
  }

  #maybeProbe(node: string): boolean {
    const { nodes, pin, exchanger } = this.#parts;
    if (this.#probing.has(node) || !nodes.allows(node) || !exchanger.connections.maybeTake(node)) return false;
    this.#probing.add(node);
    void pin.send(probeOf(node, '/livez')).then((response) => {
      this.#probing.delete(node);
      if (response.type === 'failure') nodes.failed(node, response.reason, response.tlsFailed);
      else if (isFromNode(response)) nodes.responded(node);
      else nodes.failed(node, foreignReason(response.status));
    });
    return true;
  }

  /** A call is about to send a request to `target`. */
  onRequest(target: string): void {
    // Until the store has reached a node, its identity checks do the measuring.
    if (this.#parts.nodes.distances.msTo(target) === undefined) return;
    this.#requests += 1;
    this.#recentTargets.add(target);
    this.#budget = Math.min(budgetMax, this.#budget + 1 / requestsPerProbe);
    const nowMs = performance.now();
    const isTooSoon = this.#requests === 1 || (this.#requests > firstRequests && nowMs < this.#reviewAtMs);
    if (isTooSoon) return;
    this.#reviewAtMs = nowMs + reviewIntervalMs;
    this.#review(target);
    this.#recentTargets.clear();
  }

  /** Call at the end of each request. */
  onResult({ node, path }: HttpRequest, result: NodeResponse | HttpFailure, ms: number): void {
    const { nodes, pin } = this.#parts;
    if (path === '/livez' || path === '/readyz') {
      nodes.distances.probed(node, isFromNode(result) ? ms : undefined);
      const clusterId = result.type === 'answer' ? result.headers['flotilla-cluster'] : undefined;
      if (clusterId !== undefined && clusterId === (pin.clusterId ?? clusterId)) nodes.reached(node);
      else nodes.missed(node);
    } else if (isFromNode(result)) nodes.distances.responded(node, ms);
  }

  #review(target: string): void {
    const { nodes, guard, loader } = this.#parts;
    const { distances } = nodes;
    // A store whose calls all go to near nodes has no reason to look for others.
    const seeksNearer = distances.isFar(target);
    if (seeksNearer) loader.maybeRefresh(target);
    for (const node of distances.toProbe()) {
      if (this.#budget < 1 || this.#probing.size >= probesInFlightMax) return;
      if (!guard.allows(node)) continue;
      const isSent = nodes.isUsable(node) ? this.#maybeMeasure(node) : seeksNearer && this.maybeCheck(node);
      if (isSent) this.#budget -= 1;
    }
  }

  /** Safety: the probe carries no token, and does not verify the address. `ClusterPin` still does before any call. */
  #maybeMeasure(node: string): boolean {
    const { nodes, exchanger } = this.#parts;
    const isSuspect = nodes.distances.isSuspect(node);
    if (this.#probing.has(node) || !this.#isWorthMeasuring(node)) return false;
    this.#probing.add(node);
    void exchanger.probe(probeOf(node, isSuspect ? '/readyz' : '/livez')).then((response) => {
      this.#probing.delete(node);
      // A proxy may refuse this route, which says nothing against the node.
      if (isSuspect && response.type === 'answer' && response.status < 500) nodes.distances.trust(node);
    });
    return true;
  }

  #isWorthMeasuring(node: string): boolean {
    const { distances } = this.#parts.nodes;
    if (distances.isSuspect(node) || isMuchNearer(0, distances.msTo(node) ?? Infinity)) return true;
    // A few milliseconds are usually load. They matter only if calls go to the node, or already avoid it.
    return this.#requests > firstRequests && (this.#recentTargets.has(node) || distances.isSettled(node));
  }
}

function isFromNode(result: NodeResponse | HttpFailure): boolean {
  return result.type === 'answer' && result.headers['flotilla-node'] !== undefined;
}

function probeOf(node: string, path: string): HttpRequest {
  const { probeTimeoutMs: timeoutMs, connectTimeoutMs } = clientLimits;
  return { method: 'GET', node, path, headers: {}, body: undefined, timeoutMs, connectTimeoutMs, background: true };
}
