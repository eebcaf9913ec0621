/** An agent that sends each request to the directory's host, whatever its address says, on a connection of its own. */
import { once } from 'node:events';
// oxlint-disable-next-line flotilla/sockets -- The link opens the agent's connections.
import { Agent } from 'node:http';
import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { FileLost } from '../storage/directory/pinned-file.ts';
import type { EmbeddedLink } from './link.ts';
import { PortSocket } from './port-socket.ts';

/** How long a request waits for a takeover. */
const hostTimeoutMs = 15_000;
const retryMs = 20;

/** Its requests wait while the directory has no host. */
export function waitingAgentOn(link: EmbeddedLink): Agent {
  const createConnection = (_options: unknown, done: (error: unknown, socket?: Socket) => void): void => {
    reachHost(link).then((socket) => done(null, withoutEmptyWrites(socket)), done);
  };
  return Object.assign(new Agent(), { createConnection });
}

async function reachHost(link: EmbeddedLink): Promise<Socket> {
  const deadlineMs = performance.now() + hostTimeoutMs;
  for (;;) {
    const socket = link.dial();
    try {
      if (!(socket instanceof PortSocket)) await once(socket, 'connect');
      return socket;
    } catch (error) {
      if (error instanceof FileLost || link.isClosed || performance.now() > deadlineMs) throw error;
    }
    await sleep(retryMs);
  }
}

/**
 * Node.js ends a request with a write of no bytes. The host has the whole request before that, so it may already have
 * responded and closed. On a Unix socket, unlike on TCP, the write then fails with EPIPE, and the response is discarded.
 */
function withoutEmptyWrites(socket: Socket): Socket {
  const write = socket._write.bind(socket);
  socket._write = (chunk: Buffer | string, encoding, done) => {
    if (chunk.length === 0) done();
    else write(chunk, encoding, done);
  };
  return socket;
}
