/**
 * The requests that a node can read and answer without Node's HTTP server, because their responses are bounded. Any
 * other request takes its connection off the fast path for good, so the client keeps these on connections of their own.
 */

/** A larger JSON body may not arrive in one read, and a lock's waiter would hold it outside the memory budget. */
const jsonBytesMax = 16 * 1024;
const jsonPaths = ['/v1/batches', '/v1/txn', '/v1/batch', '/v1/leases', '/v1/leases/keepalive'];
const leaseTarget = /^\/v1\/leases\/\d+-\d+(?:$|\?)/;
const renewalTarget = /^\/v1\/leases\/\d+-\d+\/keepalive(?:$|\?)/;

/** `target` is the path and query. A scan qualifies only as a page, which the caller must check. */
export function suitsFastPath(method: string, target: string, bodyBytes: number): boolean {
  if (method === 'POST') {
    const isKnown =
      jsonPaths.some((path) => hasPath(target, path)) || target.startsWith('/v1/locks/') || renewalTarget.test(target);
    return isKnown && bodyBytes <= jsonBytesMax;
  }
  if (bodyBytes > 0 && method !== 'PUT') return false;
  if (target.startsWith('/v1/kv/')) return true;
  if (method === 'GET') return hasPath(target, '/v1/kv') || hasPath(target, '/v1/count');
  if (method !== 'DELETE') return false;
  return hasPath(target, '/v1/kv') || target.startsWith('/v1/locks/') || leaseTarget.test(target);
}

function hasPath(target: string, path: string): boolean {
  return target.startsWith(path) && (target.length === path.length || target[path.length] === '?');
}
