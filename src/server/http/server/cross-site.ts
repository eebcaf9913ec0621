/**
 * Refuses a change that a browser sends without its user's intent: for a page of another origin, or on speculation.
 *
 * Browsers send `Sec-Fetch-Site` only to HTTPS hosts and localhost. Elsewhere, `Origin` accompanies every method but
 * GET and HEAD, and `Referer` accompanies a GET, or the form of an old browser, unless the page suppresses it. A link or
 * a frame without a referrer then looks exactly like the address bar, so only tokens keep it from `GET /set`.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { failure, type Failure } from '../failure.ts';
import { withBodyLength } from '../parse/body-length.ts';
import type { RequestHead } from './carrier.ts';
import type { Exchange } from './exchange.ts';

/** `Sec-Purpose` is the standard. Older browsers and some frameworks use the others. */
const purposeHeaders = ['sec-purpose', 'purpose', 'x-purpose', 'x-sec-purpose', 'x-moz'];
/** How browsers start `Accept` for `<img>`, stylesheets and media. A page cannot suppress it. */
const subresourceAccept = /^(?:image\/(?:avif|webp|jxl|png)|text\/css|video\/|audio\/)/;
const browserAgent = /^(?:Mozilla|Opera)\//;

/** For a request that has an effect. */
export function checkIntent({ request, allowedOrigin }: Exchange): Failure | undefined {
  if (request.method === 'GET' && (isSpeculative(request.headers) || isEmbedded(request.headers))) {
    const detail =
      'This URL has an effect, so it is not served to a prefetch, a preview or an element of a page. Enter it in the ' +
      'address bar, or call it from a program.';
    return failure('cross_site_refused', detail);
  }
  if (allowedOrigin !== undefined || !isCrossSite(request)) return undefined;
  const detail =
    'A page from another origin may change data only if cors.origins lists it, and may never administer the ' +
    "cluster. A page of this node's own origin can send the header Flotilla-Route. A proxy must preserve Host or " +
    'set X-Forwarded-Host.';
  return failure('cross_site_refused', detail);
}

function isSpeculative(headers: IncomingHttpHeaders): boolean {
  if (headers['next-router-prefetch'] !== undefined) return true;
  return purposeHeaders.some((name) => /prefetch|prerender|preview/i.test(String(headers[name])));
}

/** An image, a script or a frame loads by itself, also on a page of the same origin that only quotes the URL. */
function isEmbedded({ 'sec-fetch-dest': destination, accept = '' }: IncomingHttpHeaders): boolean {
  if (destination === undefined) return subresourceAccept.test(accept);
  return destination !== 'document' && destination !== 'empty';
}

/** Whether a browser sent the request for a page that this node did not serve. */
export function isCrossSite(request: RequestHead): boolean {
  const { method, headers } = request;
  const site = headers['sec-fetch-site'];
  if (site === 'cross-site') return true;
  if (site === 'same-origin' || site === 'none') return false;
  // Another origin needs a CORS preflight to send this header, which nodes grant only for the requests that `cors.ts`
  // allows. The built-in page sends it, and so works behind a proxy that rewrites Host.
  if (headers['flotilla-route'] !== undefined) return false;
  const page = headers.origin ?? referringPage(request);
  if (page !== undefined) return !requestedHosts(headers).some((host) => isPageOf(page, host));
  return method === 'GET' && (site === 'same-site' || isFromHiddenPage(headers));
}

/** A browser's request that does not ask for a document comes from a page. `Authorization` would need a preflight. */
function isFromHiddenPage(headers: IncomingHttpHeaders): boolean {
  const { 'user-agent': agent = '', accept = 'text/html' } = headers;
  // curl sends neither of these, even if it is given a browser's name.
  const isBrowser =
    browserAgent.test(agent) && (headers['accept-language'] ?? headers['accept-encoding']) !== undefined;
  return isBrowser && !accept.includes('text/html') && headers.authorization === undefined;
}

/**
 * A program that follows a redirect may send its previous URL as `Referer`, as Go does. That URL names no page, and can
 * have any host. Apart from `body_length`, it ends with this request's target, unless a proxy has rewritten the path. Go
 * is then still known by its `Accept-Encoding`, which no browser sends and no page can set.
 */
function referringPage({ url = '', headers }: RequestHead): string | undefined {
  const { referer } = headers;
  if (referer === undefined) return undefined;
  const hasTarget = withBodyLength(referer, undefined).endsWith(withBodyLength(url, undefined));
  const followsRedirect = hasTarget || headers['accept-encoding'] === 'gzip';
  return followsRedirect && !mayBeBrowser(headers) ? undefined : referer;
}

/** Safety: a page can end its own URL with the target, but cannot remove all of these headers. */
function mayBeBrowser(headers: IncomingHttpHeaders): boolean {
  const agent = headers['user-agent'] ?? '';
  if (headers['sec-fetch-site'] !== undefined || browserAgent.test(agent)) return true;
  return headers['accept-language'] !== undefined && !agent.startsWith('Go-http-client/');
}

/** The proxy headers need no trusted proxy: a page would need a preflight to forge them. */
function requestedHosts({ host, forwarded = '', 'x-forwarded-host': proxied }: IncomingHttpHeaders): string[] {
  const standard = /(?:^|[;, ])host="?([^";,]+)/i.exec(forwarded)?.[1];
  return [host, standard, proxied?.toString().split(',')[0]].filter((name) => name !== undefined);
}

/** Compares host and port. The scheme may differ, because a proxy may terminate TLS. */
function isPageOf(page: string, host: string): boolean {
  try {
    const url = new URL(page);
    return url.host !== '' && url.host === new URL(`${url.protocol}//${host.trim()}`).host;
  } catch {
    // Includes `Origin: null`, which sandboxed frames and local files send.
    return false;
  }
}
