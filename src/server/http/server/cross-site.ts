/**
 * Protects state-changing requests against cross-site request forgery.
 *
 * Browsers send `Sec-Fetch-Site` only to HTTPS hosts and localhost. Elsewhere, `Origin` accompanies every method but
 * GET and HEAD, and `Referer` accompanies a GET unless the page suppresses it. Two cases cannot be told from legitimate
 * use without authentication: `GET /set` with a suppressed referrer, and DNS rebinding.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { RequestHead } from './carrier.ts';

/** How browsers start `Accept` for `<img>`, stylesheets and media. A page cannot suppress it. */
const subresourceAccept = /^(?:image\/(?:avif|webp|jxl|png)|text\/css|video\/|audio\/)/;

/** Whether a browser sent the request for a page that this node did not serve. */
export function isCrossSite({ method, headers }: RequestHead): boolean {
  const site = headers['sec-fetch-site'];
  if (site === 'cross-site') return true;
  if (site === 'same-origin' || site === 'none') return false;
  const page = headers.origin ?? headers.referer;
  if (page === undefined) return method === 'GET' && subresourceAccept.test(headers.accept ?? '');
  // Another origin needs a CORS preflight to send this header, which nodes grant only for the requests that `cors.ts`
  // allows. The built-in page sends it, and so works behind a proxy that rewrites Host.
  if (headers['flotilla-route'] !== undefined) return false;
  return !requestedHosts(headers).some((host) => isPageOf(page, host));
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
