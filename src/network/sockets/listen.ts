/** Creates every server of a node: the peer listener and the HTTP listeners. TLS is added by tls-acceptor.ts. */
import { once } from 'node:events';
import * as http from 'node:http';
import { createServer, isIP, Server, type AddressInfo, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { hostNames } from '../../base/host-names.ts';
import type { Address } from './dial.ts';

/** How long a starting node waits for DNS if it binds to a host name. */
const resolveTimeoutMs = 30_000;

export function createPeerServer(onConnection: (socket: Socket) => void): Server {
  return createServer(onConnection);
}

export function createHttpServer(options: http.ServerOptions = {}): http.Server {
  return http.createServer(options);
}

export function isTls(socket: Socket): socket is TLSSocket {
  return 'encrypted' in socket;
}

/** The system drops a connection attempt beyond this, or beyond its own limit, and the client repeats it a second later. */
const backlog = 4096;

/** Resolves with the port, which is a free one if 0 was given. Rejects with the system's error. */
export async function listen(server: Server, { host, port }: Address): Promise<number> {
  const bound = isIP(host) !== 0 || host === 'localhost' ? host : await hostNames.resolve(host, resolveTimeoutMs);
  await once(server.listen({ host: bound, port, backlog }), 'listening');
  return (server.address() as AddressInfo).port;
}

/**
 * Closes only the listening socket, whereas `http.Server.close` also closes idle connections. Resolves when the last
 * connection has closed.
 */
export function stopAccepting(server: Server): Promise<void> {
  return new Promise((resolve) => Server.prototype.close.call(server, () => resolve()));
}

/**
 * Passes new connections to `onConnection` instead of Node's HTTP parser. Returns a function that hands one to the
 * parser, at once or later. Returns undefined if Node does not attach its parser through an event listener, which is
 * not documented. Node then reads each connection itself, and `onConnection` must not.
 */
export function interceptConnections(
  server: http.Server,
  onConnection: (socket: Socket) => void,
): ((socket: Socket) => void) | undefined {
  const listeners = server.listeners('connection');
  server.removeAllListeners('connection').on('connection', onConnection);
  if (listeners.length === 0) return undefined;
  return (socket) => {
    for (const listener of listeners) listener.call(server, socket);
    if (isTls(socket)) parseFromStream(socket);
  };
}

/**
 * Node pauses its parser and the socket while earlier responses are unsent. TLS still delivers the records that it has
 * already read, and the paused parser would refuse them as malformed (`HPE_PAUSED`). A 'data' listener makes the parser
 * read from the socket's stream instead of its handle, and the stream holds those records until it resumes.
 */
function parseFromStream(socket: TLSSocket): void {
  socket.on('data', () => undefined);
}
