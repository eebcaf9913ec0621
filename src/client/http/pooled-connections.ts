/**
 * Tracks a store's pooled connections, and discards those that may be dead. A NAT or load balancer that restarts
 * forgets all of them at once, and each would otherwise cost a request its timeout.
 */
import type { Agent } from 'node:http';
import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';

/** Lasts while at least one connection to an address is open. */
export interface Session {
  sockets: number;
  /** The address has passed the identity check of `ClusterPin`. */
  verified: boolean;
  /** When a response last arrived on any of the connections. */
  respondedAtMs: number;
}

interface Tracked {
  readonly node: string;
  readonly session: Session;
  usedAtMs: number;
}

export class PooledConnections {
  readonly #agents: readonly Agent[];
  readonly #sockets = new Map<Socket, Tracked>();
  readonly #sessions = new Map<string, Session>();

  constructor(agents: readonly Agent[]) {
    this.#agents = agents;
  }

  sessionWith(node: string): Session | undefined {
    return this.#sessions.get(node);
  }

  opened(node: string, socket: Socket): void {
    if (this.#sockets.has(socket)) return;
    const session = this.#sessions.get(node) ?? { sockets: 0, verified: false, respondedAtMs: -Infinity };
    this.#sessions.set(node, session);
    session.sockets += 1;
    this.#sockets.set(socket, { node, session, usedAtMs: performance.now() });
    socket.once('close', () => this.#forget(socket));
  }

  /** A response has arrived on the socket. */
  used(socket: Socket): void {
    const tracked = this.#sockets.get(socket);
    if (tracked !== undefined) tracked.usedAtMs = tracked.session.respondedAtMs = performance.now();
  }

  /** Closes the idle connections to `node`, or to all nodes, that have carried no response since `sinceMs`. */
  discardIdle(sinceMs: number, node?: string): void {
    const idle = this.#agents.flatMap(({ freeSockets }) => Object.values(freeSockets).flatMap((list) => list ?? []));
    for (const socket of idle) {
      const tracked = this.#sockets.get(socket);
      if (tracked === undefined || tracked.usedAtMs > sinceMs || (node ?? tracked.node) !== tracked.node) continue;
      // Safety: forgotten before its `close` event, so that the next request cannot rely on a session that has ended.
      this.#forget(socket);
      socket.destroy();
    }
  }

  #forget(socket: Socket): void {
    const tracked = this.#sockets.get(socket);
    if (tracked === undefined) return;
    this.#sockets.delete(socket);
    tracked.session.sockets -= 1;
    if (tracked.session.sockets === 0) this.#sessions.delete(tracked.node);
  }
}
