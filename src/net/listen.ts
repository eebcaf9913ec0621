/** Creates every server of a node: the peer listener and the HTTP listeners. None of them uses TLS. */
import { once } from 'node:events';
import * as http from 'node:http';
import { createServer, Server, type AddressInfo, type Socket } from 'node:net';
import type { Address } from './dial.ts';

export function createPeerServer(onConnection: (socket: Socket) => void): Server {
  return createServer(onConnection);
}

export function createHttpServer(options: http.ServerOptions = {}): http.Server {
  return http.createServer(options);
}

/** Resolves with the port, which is a free one if 0 was given. Rejects with the system's error. */
export async function listen(server: Server, { host, port }: Address): Promise<number> {
  await once(server.listen({ host, port }), 'listening');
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
 * Passes new connections to `onConnection` instead of Node's HTTP parser. `readByNode` hands one to the parser, at once
 * or later. It is undefined if Node does not attach its parser through an event listener, which is not documented. Node
 * then reads the connection itself, and `onConnection` must not.
 */
export function interceptConnections(
  server: http.Server,
  onConnection: (socket: Socket, readByNode: ((socket: Socket) => void) | undefined) => void,
): void {
  const listeners = server.listeners('connection');
  const readByNode = (socket: Socket): void => {
    for (const listener of listeners) listener.call(server, socket);
  };
  server.removeAllListeners('connection');
  server.on('connection', (socket) => onConnection(socket, listeners.length > 0 ? readByNode : undefined));
}
