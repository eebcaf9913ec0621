import { Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { createHttpServer, interceptConnections } from '../../../src/network/sockets/listen.ts';

it("holds a connection back from all of Node's listeners until it is handed over", () => {
  const listeners = [vi.fn(), vi.fn()];
  const server = createHttpServer().removeAllListeners('connection');
  for (const listener of listeners) server.on('connection', listener);
  let handOver = (): void => undefined;
  const readByNode = interceptConnections(server, (socket) => (handOver = () => readByNode?.(socket)));
  const socket = new Socket();
  server.emit('connection', socket);
  for (const listener of listeners) expect(listener).not.toHaveBeenCalled();
  handOver();
  for (const listener of listeners) expect(listener).toHaveBeenCalledExactlyOnceWith(socket);
});

it('offers no hand-over if Node has no connection listener', () => {
  const server = createHttpServer().removeAllListeners('connection');
  const onConnection = vi.fn();
  expect(interceptConnections(server, onConnection)).toBeUndefined();
  const socket = new Socket();
  server.emit('connection', socket);
  expect(onConnection).toHaveBeenCalledExactlyOnceWith(socket);
});
