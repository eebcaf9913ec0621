/** Fetches the member list and the partition map in the background. A failure costs extra hops and batching. */
import { parseJson } from '../http/response-parts.ts';
import type { ClusterPin } from './cluster-pin.ts';
import type { NodeResponse } from '../http/exchange.ts';
import type { HttpExchanger } from '../http/exchanger.ts';
import type { Leaders } from './leaders.ts';
import { clientLimits } from '../limits.ts';
import type { Nodes } from './nodes.ts';
import type { NodeStatus, PartitionStatus } from '../options.ts';
import type { TokenGuard } from '../http/token-guard.ts';
import { waitLimitsOf } from '../http/wait-queue.ts';

interface MapLoaderParts {
  readonly exchanger: HttpExchanger;
  readonly pin: ClusterPin;
  readonly guard: TokenGuard;
  readonly nodes: Nodes;
  readonly leaders: Leaders;
  readonly nowMs: () => number;
}

/** A retry follows an identity check, whose connection it reuses, so it can fail in the same way. */
const retriesMax = 3;
/** The map makes its node query every other one, so a refresh that no response has asked for is rare. */
const refreshIntervalMs = 300_000;
const refreshRetryMs = 10_000;

export class MapLoader {
  /** Replaced by each load that succeeds. */
  members: { readonly digest: string | undefined } | undefined;
  readonly #parts: MapLoaderParts;
  #beganAtMs = -Infinity;
  #loading: Promise<void> | undefined;

  constructor(parts: MapLoaderParts) {
    this.#parts = parts;
  }

  /** Asks `node`, unless the map was requested very recently. Returns the request in flight, if any. Never rejects. */
  maybeLoad(node: string): Promise<void> | undefined {
    const nowMs = this.#parts.nowMs();
    if (this.#loading !== undefined || nowMs - this.#beganAtMs < clientLimits.mapIntervalMs) return this.#loading;
    this.#beganAtMs = nowMs;
    return (this.#loading = this.#load(node).finally(() => (this.#loading = undefined)));
  }

  /** Loads a map that is missing or old. With far leaders, it pays to learn of a new node or replica nearby. */
  maybeRefresh(node: string): void {
    const intervalMs = this.#parts.leaders.hasMap ? refreshIntervalMs : refreshRetryMs;
    if (this.#parts.nowMs() - this.#beganAtMs >= intervalMs) void this.maybeLoad(node);
  }

  async #load(node: string): Promise<void> {
    const [cluster, map] = await Promise.all([
      this.#fetch(node, '/v1/cluster'),
      this.#fetch(node, '/v1/cluster/partitions'),
    ]);
    if (cluster === undefined || map === undefined) return;
    const members = (parseJson(cluster.body) as { readonly nodes?: readonly NodeStatus[] } | undefined)?.nodes;
    const partitions = parseJson(map.body);
    if (members === undefined || !Array.isArray(partitions)) return;
    this.members = { digest: membersDigestOf(cluster) };
    const urls = this.#usableUrls(members);
    this.#parts.nodes.replaceLearned([...urls.values()]);
    this.#parts.leaders.setMap(partitions as readonly PartitionStatus[], urls);
  }

  /** By node id. A joining node is not trusted with the token until the cluster has approved it. */
  #usableUrls(members: readonly NodeStatus[]): Map<string, string> {
    const { nodes, guard } = this.#parts;
    const present = members.flatMap(({ nodeId, http, state }) => {
      const url = nodes.urlOf(http);
      return url === undefined || state === 'removed' ? [] : [{ nodeId, url, state }];
    });
    guard.setMembers(present.filter(({ state }) => state !== 'joining').map(({ url }) => url));
    return new Map(present.filter(({ url }) => guard.allows(url)).map(({ nodeId, url }) => [nodeId, url]));
  }

  async #fetch(node: string, path: string, retries = 0): Promise<NodeResponse | undefined> {
    const { mapTimeoutMs: timeoutMs, connectTimeoutMs } = clientLimits;
    const request = { method: 'GET', node, path, headers: {}, body: undefined, timeoutMs, connectTimeoutMs };
    const { exchanger, pin } = this.#parts;
    if (!(await exchanger.connections.take(node, waitLimitsOf(timeoutMs)))) return undefined;
    const response = await pin.send({ ...request, background: true });
    // The server may have just closed the connection as idle, and the next load is a whole interval away.
    const mayRetry = response.type === 'failure' && response.onReusedConnection && retries < retriesMax;
    if (mayRetry) return this.#fetch(node, path, retries + 1);
    return response.type === 'answer' && response.status === 200 ? response : undefined;
  }
}

export function membersDigestOf({ headers }: NodeResponse): string | undefined {
  const digest = headers['flotilla-members'];
  return typeof digest === 'string' ? digest : undefined;
}
