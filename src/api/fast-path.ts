/**
 * The requests that a node can read and answer without Node's HTTP server, because their responses are bounded. Any
 * other request takes its connection off the fast path for good, so the client keeps these on connections of their own.
 */

/** A larger JSON body may not arrive in one read, and a lock's waiter would hold it outside the memory budget. */
const jsonBytesMax = 16 * 1024;

interface FastRoute {
  readonly method: string;
  /** The `path` of the node's route. */
  readonly path: string;
  /** For a path with a variable part: the targets that qualify. */
  readonly targets?: RegExp;
}

/** The client's choice of a connection, and the node's parser and dispatch, all follow this table. Keys need no row. */
export const fastRoutes: readonly FastRoute[] = [
  { method: 'POST', path: '/v1/batches' },
  { method: 'POST', path: '/v1/txn' },
  { method: 'POST', path: '/v1/batch' },
  { method: 'GET', path: '/v1/kv' },
  { method: 'GET', path: '/v1/count' },
  { method: 'DELETE', path: '/v1/kv' },
  { method: 'POST', path: '/v1/snapshots' },
  { method: 'DELETE', path: '/v1/snapshots' },
  { method: 'POST', path: '/v1/snapshots/renew' },
  { method: 'POST', path: '/v1/snapshots/get' },
  { method: 'POST', path: '/v1/locks/', targets: /^\/v1\/locks\// },
  { method: 'DELETE', path: '/v1/locks/', targets: /^\/v1\/locks\// },
  { method: 'POST', path: '/v1/leases' },
  { method: 'POST', path: '/v1/leases/keepalive' },
  { method: 'POST', path: '/v1/leases/{id}/keepalive', targets: /^\/v1\/leases\/\d+-\d+\/keepalive(?:$|\?)/ },
  { method: 'DELETE', path: '/v1/leases/', targets: /^\/v1\/leases\/\d+-\d+(?:$|\?)/ },
];

/** `target` is the path and query. A scan qualifies only as a page, which the caller must check. */
export function suitsFastPath(method: string, target: string, bodyBytes: number): boolean {
  if (method === 'POST') return bodyBytes <= jsonBytesMax && fastRouteOf(method, target) !== undefined;
  if (bodyBytes > 0 && method !== 'PUT') return false;
  return target.startsWith('/v1/kv/') || fastRouteOf(method, target) !== undefined;
}

export function fastRouteOf(method: string, target: string): FastRoute | undefined {
  for (const route of fastRoutes) {
    if (route.method === method && (route.targets?.test(target) ?? hasPath(target, route.path))) return route;
  }
  return undefined;
}

function hasPath(target: string, path: string): boolean {
  return target.startsWith(path) && (target.length === path.length || target[path.length] === '?');
}
