/** Errors for paths that are close to a route. */
import { failure, type Failure } from './failure.ts';
import type { Route } from './routes/route.ts';

export const setSlashHint = 'To pass the key in the query or the body, use /set without the trailing slash.';

export const emptyKey = failure(
  'invalid_key',
  'The key is empty. Use /v1/kv/{key} for one key, or /v1/kv?prefix=… without the trailing slash for many.',
);

export function routeNotFound(routes: readonly Route[], path: string): Failure {
  return failure('route_not_found', `No route matches this method and path. ${hintFor(routes, path)}`);
}

function hintFor(routes: readonly Route[], path: string): string {
  const wanted = simplified(path);
  if (/^(?:healthz?|ready|live|ping)$/.test(wanted)) return 'The health checks are /livez and /readyz.';
  const similar = routes.find((route) => simplified(route.path) === wanted);
  if (similar === undefined || wanted === '') return 'Keys are under /v1/kv/{key}, and /docs lists all routes.';
  return `Did you mean ${similar.path}? It allows ${similar.methods.join(', ')}.`;
}

/** Ignores letter case, extra slashes and the API version. */
function simplified(path: string): string {
  const segments = path.toLowerCase().split('/');
  return segments.filter((segment) => !/^(?:|api|v\d)$/.test(segment)).join('/');
}
