/**
 * Protects state-changing requests against cross-site request forgery.
 *
 * Browsers send `Sec-Fetch-Site` only to HTTPS hosts and localhost. Elsewhere, `Origin` accompanies every method but
 * GET and HEAD, and `Referer` accompanies a GET, or the form of an old browser, unless the page suppresses it. Two cases
 * cannot be told from legitimate use without authentication: `GET /set` with a suppressed referrer, and DNS rebinding.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { withBodyLength } from '../parse/body-length.ts';
import type { RequestHead } from './carrier.ts';

/** How browsers start `Accept` for `<img>`, stylesheets and media. A page cannot suppress it. */
const subresourceAccept = /^(?:image\/(?:avif|webp|jxl|png)|text\/css|video\/|audio\/)/;

/** Whether a browser sent the request for a page that this node did not serve. */
export function isCrossSite(request: RequestHead): boolean {
  const { method, headers } = request;
  const site = headers['sec-fetch-site'];
  if (site === 'cross-site') return true;
  if (site === 'same-origin' || site === 'none') return false;
  const page = headers.origin ?? referringPage(request);
  if (page === undefined) return method === 'GET' && subresourceAccept.test(headers.accept ?? '');
  // Another origin needs a CORS preflight to send this header, which nodes grant only for the requests that `cors.ts`
  // allows. The built-in page sends it, and so works behind a proxy that rewrites Host.
  if (headers['flotilla-route'] !== undefined) return false;
  return !requestedHosts(headers).some((host) => isPageOf(page, host));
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
  if (headers['sec-fetch-site'] !== undefined || /^(?:Mozilla|Opera)\//.test(agent)) return true;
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
