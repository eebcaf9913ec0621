/**
 * Serves the most frequent requests without Express, which spends three quarters of a request's time before the first
 * route. They pass the same checks (`gate.ts`) and reach the same handlers.
 *
 * This must cover every request that `plain-request.ts` accepts, because Express needs Node's request objects.
 */
import { suitsFastPath } from '../../../api/fast-path.ts';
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
import { leaseRoute, leasesRoute, renewalRoute, renewalsRoute } from '../routes/leases.ts';
import { lockRoute } from '../routes/locks.ts';
import { countRoute, sessionRoute } from '../routes/many-keys.ts';
import type { Route } from '../routes/route.ts';
import { transactionRoute } from '../routes/transaction.ts';
import { handleRouteError, serveRoute } from '../serve-route.ts';

/** A client makes these requests by itself. With them here, an embedded store reads and writes without Express. */
const setupRoutes = [...healthRoutes, ...mapRoutes, sessionRoute];
const routes = [
  keysRoute,
  countRoute,
  transactionRoute,
  batchRoute,
  batchesRoute,
  leasesRoute,
  renewalsRoute,
  ...setupRoutes,
];
const routesByPath = new Map(routes.map((one) => [one.path, one]));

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
  // `GET /v1/locks/` is the listing of locks, with a trailing slash.
  if (url.startsWith(lockRoute.path)) return method === 'POST' || method === 'DELETE' ? lockRoute : undefined;
  const exact = url.startsWith('/') ? routesByPath.get(splitTarget(url).path) : undefined;
  if (exact !== undefined || !url.startsWith(leaseRoute.path) || !suitsFastPath(method, url, 0)) return exact;
  return method === 'POST' ? renewalRoute : leaseRoute;
}
