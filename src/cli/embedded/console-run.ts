/**
 * Serves the console of an embedded store: a proxy from a loopback port to the directory's host.
 *
 * Safety: any user or web page can reach the port, so every path must start with a secret token. A cookie would not do,
 * because browsers send it to every port of the host.
 */
import { hash, randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, request, type Agent, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { errorMessage } from '../../base/errors.ts';
import { exitCodes, print, printNotice, withStore } from '../session/session.ts';

export interface ConsoleFlags {
  readonly data: string;
  readonly port?: number;
}

/** A host that ends drops the requests that it has, or refuses them with 503. Only a read can safely be sent again. */
const readAttemptsMax = 3;

export async function runConsole({ data, port = 0 }: ConsoleFlags): Promise<void> {
  await withStore({ data, server: '', timeout: 5000 }, async (_store, agent) => {
    const token = randomBytes(24).toString('base64url');
    // The node limits the time of an upload itself.
    const server = createServer({ requestTimeout: 0 }, (incoming, response) => {
      const [, given = '', path = ''] = /^\/([^/?]*)(.*)$/.exec(incoming.url ?? '') ?? [];
      const isAllowed = timingSafeEqual(hash('sha256', given, 'buffer'), hash('sha256', token, 'buffer'));
      if (!isAllowed) respond(response, 403, 'Open the address that "flotilla console" has printed.');
      else if (!path.startsWith('/')) response.writeHead(307, { Location: `/${token}/` }).end();
      else forward(incoming, response, { path, agent });
    });
    try {
      await once(server.listen({ host: '127.0.0.1', port }), 'listening');
    } catch (error) {
      process.exitCode = exitCodes.other;
      return printNotice(`cannot serve the console: ${errorMessage(error)}. Choose another --port.`);
    }
    const stopped = Promise.race(['SIGINT', 'SIGTERM'].map((signal) => once(process, signal)));
    await print(`http://127.0.0.1:${(server.address() as AddressInfo).port}/${token}/\n`);
    printNotice('this address gives full access to the store, so keep it to yourself. Press Ctrl-C to stop.');
    await stopped;
    server.close().closeAllConnections();
  });
}

function forward(
  incoming: IncomingMessage,
  response: ServerResponse,
  to: { path: string; agent: Agent | undefined },
  attempt = 1,
): void {
  const isRead = incoming.method === 'GET' || incoming.method === 'HEAD';
  const outgoing = request({ ...to, method: incoming.method, headers: { ...incoming.headers, connection: 'close' } });
  outgoing.on('response', (answer) => {
    if (answer.statusCode === 503 && isRead && attempt < readAttemptsMax) {
      // The end of this connection must not cause a second retry.
      outgoing.removeAllListeners('error').on('error', () => undefined);
      answer.resume();
      return forward(incoming, response, to, attempt + 1);
    }
    // The token must not reach another site as the referrer.
    response
      .writeHead(answer.statusCode ?? 502, { ...answer.headers, 'referrer-policy': 'same-origin' })
      .flushHeaders();
    pipeline(answer, response, () => undefined);
  });
  outgoing.on('error', (error) => {
    const wasSent = outgoing.socket !== null;
    if (response.headersSent || response.destroyed) response.destroy();
    else if (!wasSent) respond(response, 502, `The store's host cannot be reached: ${errorMessage(error)}.`);
    else if (!isRead) respond(response, 502, "The store's host did not respond. The request may have been applied.");
    else if (attempt < readAttemptsMax) forward(incoming, response, to, attempt + 1);
    else respond(response, 502, 'The store is changing its host. Try again in a moment.');
  });
  response.on('close', () => outgoing.destroy());
  incoming.pipe(outgoing);
}

function respond(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8' }).end(`${text}\n`);
}
