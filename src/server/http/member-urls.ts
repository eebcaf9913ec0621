/**
 * Presents members' URLs with the scheme of the request. Member records keep the URL that a node joined with, and the
 * bootstrap list can never change, so a cluster that moved to TLS still stores http:// URLs. Rewriting them on the way
 * out also lets plaintext and TLS clients each stay on their own scheme while `tls.http` is `optional`.
 */
import { withScheme } from '../../api/url-scheme.ts';
import { isTls } from '../../network/sockets/listen.ts';
import type { HttpContext } from './http-context.ts';
import type { Exchange } from './server/exchange.ts';

export function memberUrl({ config }: HttpContext, exchange: Exchange, url: string): string {
  // An https:// URL of a node without TLS belongs to a proxy.
  if (config.tls.http === 'off') return url;
  return withScheme(url, isTls(exchange.connection.socket) ? 'https' : 'http');
}
