/** What the transport needs from the operating system and the event loop. The simulator supplies its own. */
import type { Server, Socket } from 'node:net';
import { dial, type DialTarget } from '../sockets/dial.ts';
import { createPeerServer } from '../sockets/listen.ts';
import type { OnBytes } from '../sockets/read-in-place.ts';

export interface PeerSockets {
  /** Connects without TLS. */
  readonly dial: (target: DialTarget, onBytes: OnBytes) => Socket;
  readonly createServer: (onConnection: (socket: Socket) => void) => Server;
  /** Runs its callback once, after pending I/O has been processed. */
  readonly afterTurn: (callback: () => void) => void;
}

export const systemSockets: PeerSockets = {
  dial,
  createServer: createPeerServer,
  afterTurn: (callback) => void setImmediate(callback),
};
