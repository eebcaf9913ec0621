/**
 * Protects a node without tokens against DNS rebinding.
 *
 * The owner of a website can make its name resolve to a node. The browser then takes the node for the page's own origin,
 * so `cross-site.ts` sees nothing wrong, and the page can read the responses. Only `Host` still shows the website's name.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import type { HttpConfig } from '../../../config/config.ts';
import { isTls } from '../../../network/sockets/listen.ts';
import { failure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import type { Exchange } from './exchange.ts';

/** PowerShell begins its name like a browser, and so do the programs that call themselves compatible. */
const browserAgent = /^Mozilla\/5(?!.*(?:\(compatible;|PowerShell\/))/;
/** They reveal no data, and monitoring services often call themselves browsers. */
const healthUrl = /^\/(?:livez|readyz)\/?(?:\?|$)/;

/**
 * Safety: three kinds of requests need no check. Such a page has no token. With TLS, the browser has verified the name
 * against a certificate, which is the node's or that of its proxy. And no page can forge a listed `Origin`.
 * `X-Forwarded-Host` and its like prove nothing here, because a page may send them to its own origin.
 */
export function checkHost({ access, config }: HttpContext, exchange: Exchange): Failure | undefined {
  const { headers, url = '' } = exchange.request;
  if (headers.host === undefined || !isFromBrowser(headers)) return undefined;
  if (access.required || isTls(exchange.connection.socket) || exchange.allowedOrigin !== undefined) return undefined;
  const name = nameOf(headers.host);
  if (isOwnName(name, config.http) || healthUrl.test(url)) return undefined;
  const detail =
    `This node requires no tokens, so it does not serve browsers under the unknown name ${JSON.stringify(name)}. ` +
    'Use its IP address or localhost, or add the name to the setting http.allowedHosts.';
  return failure('cross_site_refused', detail);
}

/** Programs may use any name, such as that of a container or a load balancer. */
function isFromBrowser(headers: IncomingHttpHeaders): boolean {
  if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined) return true;
  if (browserAgent.test(headers['user-agent'] ?? '')) return true;
  // Safety: some browsers let a page replace `User-Agent`. It cannot remove `Accept-Language`, add the `Sec-Fetch-Mode`
  // that Node's `fetch` sends, or choose `Accept-Encoding`, which is `gzip, deflate`, or `identity` for a range.
  if (headers['accept-language'] === undefined || headers['sec-fetch-mode'] !== undefined) return false;
  return /deflate|identity/.test(String(headers['accept-encoding']));
}

/** No website controls what an address, or a name below `localhost`, stands for (RFC 6761, section 6.3). */
function isOwnName(name: string, { host, advertise, allowedHosts = [] }: HttpConfig): boolean {
  if (isIP(name) !== 0 || name === 'localhost' || name.endsWith('.localhost')) return true;
  return [host, advertise, ...allowedHosts].some((configured) => nameOf(configured) === name);
}

/** Drops the scheme, the port, a final dot and the brackets of an IPv6 address. */
function nameOf(address: string): string {
  const host = address.replace(/^https?:\/\//, '').replace(/\.?(?::\d*)?$/, '');
  return host.replace(/^\[(.*)\]$/, '$1').toLowerCase();
}
