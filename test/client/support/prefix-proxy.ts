/** A reverse proxy that serves one node under `/flotilla/`, and behaves like nginx. */
import { once } from 'node:events';
import { createServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';

export interface PrefixProxy {
  /** With the prefix, and without a trailing slash. */
  readonly url: string;
  /** The requests outside the prefix. */
  readonly strays: string[];
  /** Returns a status with which the proxy itself responds. */
  refuse: (incoming: IncomingMessage) => number | undefined;
}

const prefix = '/flotilla';

/** The proxy stops when the test ends. */
export async function startPrefixProxy(upstream: string): Promise<PrefixProxy> {
  const server = createServer((incoming, response) => {
    const { url = '', method, headers } = incoming;
    if (!url.startsWith(`${prefix}/`)) proxy.strays.push(url);
    const status = url.startsWith(`${prefix}/`) ? proxy.refuse(incoming) : 404;
    if (status !== undefined) {
      incoming.resume().on('end', () => response.writeHead(status).end(`<html><h1>${status}</h1></html>`));
      return;
    }
    const options = { method, headers, path: url.slice(prefix.length), agent: false };
    const outgoing = request(upstream, options, (answer) => {
      const location = answer.headers.location?.replace(/^http:\/\/[^/]+/, proxy.url);
      response.writeHead(answer.statusCode ?? 502, { ...answer.headers, ...(location !== undefined && { location }) });
      response.flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    response.on('close', () => outgoing.destroy());
    incoming.pipe(outgoing).on('error', () => response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`;
  const proxy: PrefixProxy = { url, strays: [], refuse: () => undefined };
  return proxy;
}
