/**
 * Lets pages of the origins in `cors.origins` call the data routes (Fetch Standard, "CORS protocol").
 * A request from another origin, or for another route, gets no CORS header and is subject to `cross-site.ts`.
 */
import type { RequestHead } from './carrier.ts';

/**
 * The paths that a listed origin may call, as patterns. A route that is missing here is closed.
 *
 * Safety: they are matched against the raw target, which the router does not decode or normalize either.
 */
const dataPaths = [
  '/v1/(?:kv|kv64|locks)/[^?]*',
  '/v1/(?:kv|count|batch|batches|txn|sessions|leases|locks|watch|watch/cursor|snapshots(?:/renew|/get)?)/?',
  '/v1/leases/[^/?]+(?:/keepalive)?',
  '/v1/leases/keepalive/',
  '/(?:set|get)/[^?]*',
  '/(?:set|get|put|delete)/?',
];
const dataUrl = new RegExp(`^(?:${dataPaths.join('|')})(?:\\?|$)`);

/** How long a browser may reuse a preflight, and so how long it can overlook that its origin was removed. */
const preflightAgeSecondsMax = 600;

/** The request's origin, if that is listed and the request is for a data route. */
export function allowedOriginOf(
  { headers: { origin }, url = '' }: Pick<RequestHead, 'headers' | 'url'>,
  listed: readonly string[],
): string | undefined {
  return origin !== undefined && listed.includes(origin) && dataUrl.test(url) ? origin : undefined;
}

/** The same for a request that no parser has accepted. `bytes` must hold its request line and its `Origin`. */
export function allowedOriginIn(bytes: Buffer | undefined, listed: readonly string[]): string | undefined {
  if (bytes === undefined || listed.length === 0) return undefined;
  const [head = ''] = bytes.toString('latin1').split('\r\n\r\n', 1);
  const url = /^[A-Z]+ (\S+)/.exec(head)?.[1];
  const origin = /^origin: ?(\S+)$/im.exec(head)?.[1];
  return allowedOriginOf({ url, headers: { origin } }, listed);
}

/**
 * Lets the page read a response, with all its headers. Cookies are not allowed, because nodes use none. Other responses
 * need no `Vary`, because the data routes forbid caching.
 */
export function addCorsHeaders(origin: string, headers: string[]): void {
  headers.push('Access-Control-Allow-Origin', origin, 'Access-Control-Expose-Headers', '*', 'Vary', 'Origin');
}

export function isPreflight({ method, headers }: RequestHead): boolean {
  return method === 'OPTIONS' && headers['access-control-request-method'] !== undefined;
}

/** Allows any request header, because tracing libraries add their own. The wildcard does not cover `Authorization`. */
export function preflightHeaders({ headers }: RequestHead): string[] {
  const isToPrivateNetwork = headers['access-control-request-private-network'] === 'true';
  return Object.entries({
    'Access-Control-Allow-Methods': 'GET, HEAD, PUT, POST, DELETE',
    'Access-Control-Allow-Headers': 'Authorization, *',
    'Access-Control-Max-Age': String(preflightAgeSecondsMax),
    ...(isToPrivateNetwork && { 'Access-Control-Allow-Private-Network': 'true' }),
  }).flat();
}
