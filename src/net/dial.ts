/** Opens every connection that a node makes. None of them uses TLS. */
import { Agent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { connect, type Socket } from 'node:net';
import { sharedBufferReader, type OnBytes } from './read-in-place.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Connects to a peer. `onBytes` must copy what it keeps: see read-in-place.ts. */
export function dial({ host, port }: Address, onBytes: OnBytes): Socket {
  return connect({ host, port, onread: sharedBufferReader(onBytes) }).resume();
}

/** Opens the connections for a node's own HTTP requests, such as the request to join. */
export function createHttpAgent(): Agent {
  return new Agent({ keepAlive: true });
}

/** Like `createHttpAgent`, with TLS. Trusts the PEM certificates in `ca`, or else the CAs that Node.js trusts. */
export function createHttpsAgent(ca: string[] | undefined): Agent {
  return new HttpsAgent({ keepAlive: true, rejectUnauthorized: true, ca });
}
