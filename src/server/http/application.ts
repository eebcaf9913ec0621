/** The Express application: all routes, and the handler that turns any error into problem details, never HTML. */
import type { IncomingMessage } from 'node:http';
import express, { type Request, type Response } from 'express';
import { assert } from '../../base/assert.ts';
import { maybeRefuseCaller } from './server/authorization.ts';
import type { Exchange } from './server/exchange.ts';
import { frequentRoutes } from './server/fast-path.ts';
import { failure } from './failure.ts';
import type { HttpContext } from './http-context.ts';
import { handleKey } from './routes/handlers.ts';
import { base64KeyPrefix, keyPrefix } from './parse/key.ts';
import { routeNotFound } from './route-hints.ts';
import { handleRouteError, serveRoute } from './serve-route.ts';
import { authRoutes } from './routes/auth.ts';
import { backupRoute, confirmBackupRoute } from './routes/backup.ts';
import { restoreRoute } from './routes/restore.ts';
import { clusterChangeRoutes } from './routes/cluster-changes.ts';
import { clusterStatusRoutes } from './routes/cluster-status.ts';
import { diagnosisRoutes } from './routes/diagnosis.ts';
import { pageRoutes } from './routes/pages.ts';
import { simpleRoutes } from './routes/simple.ts';
import { routePattern, type Route } from './routes/route.ts';
import { watchRoutes } from './routes/watch.ts';
import { splitTarget } from './parse/target.ts';

/** All routes except the single-key ones. */
export const routes: readonly Route[] = [
  ...frequentRoutes,
  ...pageRoutes,
  ...clusterStatusRoutes,
  ...clusterChangeRoutes,
  ...diagnosisRoutes,
  restoreRoute,
  ...authRoutes,
  backupRoute,
  confirmBackupRoute,
  ...simpleRoutes,
  ...watchRoutes,
];

export type Application = (exchange: Exchange) => void;

/** Returns a function that serves one exchange and ensures that it gets a response. */
export function createApplication(context: HttpContext): Application {
  const application = express();
  application.enable('strict routing');
  application.enable('case sensitive routing');
  application.disable('etag');
  application.disable('x-powered-by');
  application.set('query parser', false);

  // Express passes only Node's request to a route, so the exchange is looked up by it.
  const exchanges = new WeakMap<IncomingMessage, Exchange>();
  const exchangeOf = (request: Request): Exchange => {
    const exchange = exchanges.get(request);
    assert(exchange !== undefined, 'every request that Express sees belongs to an exchange');
    return exchange;
  };

  // The patterns have no groups, because Express would decode them, and a key must be decoded exactly once.
  for (const prefix of [keyPrefix, base64KeyPrefix]) {
    application.all(new RegExp(`^${prefix}`), (request: Request) => handleKey(context, exchangeOf(request)));
  }
  // Registered first, because a route with a variable rest may match the same path.
  for (const route of routes.filter(allowsTrailingSlash)) {
    application.all(`${route.path}/`, (request: Request, _response, next): void | Promise<void> =>
      route.methods.includes(request.method) ? serveRoute(context, exchangeOf(request), route) : next(),
    );
  }
  // For the same reason, the routes with a variable rest come last.
  for (const route of routes.toSorted((one, other) => Number(hasRest(one)) - Number(hasRest(other)))) {
    application.all(routePattern(route), (request: Request): void | Promise<void> =>
      serveRoute(context, exchangeOf(request), route),
    );
  }

  return (exchange) => {
    const { request, response } = exchange.node;
    exchanges.set(request, exchange);
    application(request as Request, response as Response, (error: unknown) => {
      handleUnserved(context, exchange, error);
    });
  };
}

function hasRest({ path }: Route): boolean {
  return path.endsWith('/');
}

/**
 * Safety: `GET /set/` must not write. Only the exact path `/set` is documented as a GET that does.
 *
 * `/v1/kv/` is the path of an empty key and must not scan or delete a prefix. The key routes ensure that too, because
 * they are registered first.
 */
function allowsTrailingSlash({ path }: Route): boolean {
  return !path.endsWith('/') && !path.includes('{') && path !== '/v1/kv' && path !== '/set';
}

/** Runs if no route matched or a route failed. Express's own errors, such as bad percent-encoding, have a status. */
function handleUnserved(context: HttpContext, exchange: Exchange, error: unknown): void {
  if (exchange.isFinished) return handleRouteError(context, exchange, error);
  if (error === undefined || error === null) {
    if (maybeRefuseCaller(context, exchange, 'token', 'unknown route')) return;
    return exchange.problem(routeNotFound(routes, splitTarget(exchange.request.url ?? '').path));
  }
  if (!isClientError(error)) return handleRouteError(context, exchange, error);
  exchange.problem(failure('invalid_request', 'The request is malformed. Check the URL encoding.'));
}

function isClientError(error: unknown): boolean {
  if (typeof error !== 'object' || error === null || !('status' in error)) return false;
  return typeof error.status === 'number' && error.status >= 400 && error.status < 500;
}
