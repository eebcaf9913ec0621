/**
 * Serves the most frequent requests without Express, which spends three quarters of a request's time before the first
 * route. They pass the same checks (`request-checks.ts`) and reach the same handlers.
 */
import { fastRouteOf } from '../../../api/fast-path.ts';
import type { Exchange } from './exchange.ts';
import type { HttpContext } from '../http-context.ts';
import { splitTarget } from '../parse/target.ts';
import { batchRoute } from '../routes/batch.ts';
import { batchesRoute } from '../routes/batches.ts';
import { mapRoutes } from '../routes/cluster-status.ts';
import { handleKey } from '../routes/handlers.ts';
import { keyPrefix } from '../parse/key.ts';
import { healthRoutes } from '../routes/health.ts';
import { keysRoute } from '../routes/keys.ts';
import { leaseRoutes } from '../routes/leases.ts';
import { lockRoutes } from '../routes/locks.ts';
import { manyKeysRoutes } from '../routes/many-keys.ts';
import type { Route } from '../routes/route.ts';
import { snapshotRoutes } from '../routes/snapshots.ts';
import { transactionRoute } from '../routes/transaction.ts';
import { handleRouteError, serveRoute } from '../serve-route.ts';

/**
 * The routes that load without Express, which serves them too. Each row of `api/fast-path.ts` needs its route here,
 * because Express cannot serve a request that Node has not parsed. A client asks for health, the map and a session by
 * itself, so with those an embedded store reads and writes without Express.
 */
export const frequentRoutes: readonly Route[] = [
  keysRoute,
  ...manyKeysRoutes,
  ...snapshotRoutes,
  transactionRoute,
  batchRoute,
  batchesRoute,
  ...leaseRoutes,
  ...lockRoutes,
  ...healthRoutes,
  ...mapRoutes,
];
const routesByPath = new Map(frequentRoutes.map((one) => [one.path, one]));

/** Serves the exchange if it is one of these requests in the usual form, and returns whether it was. */
export function maybeHandleFast(context: HttpContext, exchange: Exchange): boolean {
  if (!context.config.limits.fastPath) return false;
  const { method = '', url = '' } = exchange.request;
  if (url.startsWith(keyPrefix)) {
    handleKey(context, exchange);
    return true;
  }
  const route = routeOf(method, url);
  if (route === undefined) return false;
  serveRoute(context, exchange, route).catch((error: unknown) => handleRouteError(context, exchange, error));
  return true;
}

function routeOf(method: string, url: string): Route | undefined {
  const fast = fastRouteOf(method, url);
  if (fast !== undefined) return routesByPath.get(fast.path);
  const { path } = splitTarget(url);
  // Express decides between a variable part and a trailing slash: `GET /v1/locks/` is the listing of locks.
  return url.startsWith('/') && !path.endsWith('/') ? routesByPath.get(path) : undefined;
}
