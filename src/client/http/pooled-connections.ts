/**
 * Keeps a store's connections open between calls, and discards those that may be dead. A NAT or load balancer that
 * restarts forgets all of them at once, and each would otherwise cost a request its timeout.
 *
 * Safety: a connection carries one request at a time, and returns to the pool only after a complete response. A timeout,
 * an error or bytes that no request asked for close it. A call therefore never gets another's response.
 */
import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { hostNames } from '../../base/host-names.ts';
import { addressOf, type Address } from './addresses.ts';
import type { Carrier } from './attempt.ts';
import { isLineBreak } from './response-parser.ts';
import type { Dial } from './tls.ts';

/** Calls that bypass the queue, such as waits for locks, may open any number of connections. */
const idleConnectionsMax = 256;

/**
 * Lasts while at least one connection to an address is open. If the server closes each one after its first response, as
 * some proxies do, their end is no sign of a restart, and the session outlasts them.
 */
export interface ConnectionSession {
  hasKeptConnection: boolean;
  /** The address has passed the identity check of `ClusterPin`. */
  verified: boolean;
  /** When a response last arrived on any of the connections. */
  respondedAtMs: number;
}

/** Reads the response to the request in flight. */
export interface Receiver {
  /** The bytes are valid only during the call. */
  onBytes(bytes: Buffer): void;
  /** The server has sent its last byte. */
  onEnd(): void;
  onClose(error: Error | undefined): void;
}

/** The connections to one node. */
interface NodeConnectionPool {
  readonly address: Address;
  readonly open: Set<PooledConnection>;
  /** The most recently used is last and is reused first, so that the others stay idle and the node closes them. */
  readonly idle: PooledConnection[];
  /** The same for requests that a node serves faster on a connection that has carried nothing else. */
  readonly idleOnFastPath: PooledConnection[];
  session: ConnectionSession | undefined;
  /** Lets the next connection skip most of the TLS handshake. */
  tlsSession: Buffer | undefined;
  /** The IP address of the latest response. */
  responder?: string | undefined;
}

export class PooledConnections {
  readonly #dial: Dial;
  readonly #pools = new Map<string, NodeConnectionPool>();

  constructor(dial: Dial) {
    this.#dial = dial;
  }

  sessionWith(node: string): ConnectionSession | undefined {
    return this.#pools.get(node)?.session;
  }

  /** Opens connections to `node` outside the pool, for streams and uploads. They resume its TLS session. */
  dialerFor(node: string): Dial {
    return (target, onBytes) => this.#dial({ ...target, tlsSession: this.#pools.get(node)?.tlsSession }, onBytes);
  }

  /** An idle connection, or else a new one. The caller must release or destroy it. */
  take(node: string, onFastPath: boolean): PooledConnection {
    let pool = this.#pools.get(node);
    if (pool === undefined) {
      const address = addressOf(node);
      pool = { address, open: new Set(), idle: [], idleOnFastPath: [], session: undefined, tlsSession: undefined };
      this.#pools.set(node, pool);
    }
    const idle = onFastPath ? pool.idleOnFastPath : pool.idle;
    return idle.pop() ?? new PooledConnection(pool, idle, this.#dial);
  }

  /**
   * If the host name of `node` stands for several machines, the next request goes to another than the one that
   * responded last. Requests in flight run to their end.
   */
  leaveResponder(node: string): void {
    const pool = this.#pools.get(node);
    if (pool?.responder === undefined || hostNames.machineCount(pool.address.host) === 1) return;
    hostNames.demote(pool.address.host, pool.responder);
    if (pool.session !== undefined) pool.session.verified = false;
    for (const connection of pool.open) if (connection.socket.remoteAddress === pool.responder) connection.leave();
  }

  /** Closes the idle connections to `node`, or to all nodes, that have carried no response since `sinceMs`. */
  discardIdle(sinceMs: number, node?: string): void {
    for (const [name, { idle, idleOnFastPath }] of this.#pools) {
      if ((node ?? name) !== name) continue;
      for (const connection of [...idle, ...idleOnFastPath]) if (connection.usedAtMs <= sinceMs) connection.destroy();
    }
  }
}

export class PooledConnection implements Carrier {
  readonly socket: Socket;
  readonly address: Address;
  readonly host: string;
  isReused = false;
  usedAtMs = performance.now();
  /** Undefined while the connection is idle. */
  receiver: Receiver | undefined;
  readonly #pool: NodeConnectionPool;
  readonly #idle: PooledConnection[];
  readonly #session: ConnectionSession;
  #isLeft = false;

  constructor(pool: NodeConnectionPool, idle: PooledConnection[], dial: Dial) {
    this.address = pool.address;
    this.host = pool.address.host;
    this.#pool = pool;
    this.#idle = idle;
    const onBytes = (bytes: Buffer): void => {
      if (this.receiver !== undefined) this.receiver.onBytes(bytes);
      else if (!bytes.every(isLineBreak)) this.destroy();
    };
    this.socket = dial({ ...pool.address, tlsSession: pool.tlsSession }, onBytes)
      .on('session', (session: Buffer) => {
        if (!this.socket.destroyed) pool.tlsSession = session;
      })
      .on('error', (error) => {
        pool.tlsSession = undefined;
        this.destroy(error);
      })
      .on('end', () => {
        this.receiver?.onEnd();
        this.destroy();
      })
      .on('close', () => this.destroy());
    this.#session = pool.session ??= { hasKeptConnection: false, verified: false, respondedAtMs: -Infinity };
    pool.open.add(this);
  }

  responded(): void {
    this.usedAtMs = this.#session.respondedAtMs = performance.now();
    this.#pool.responder = this.socket.remoteAddress;
  }

  /** Closes the connection as soon as it is idle. */
  leave(): void {
    this.#isLeft = true;
    if (this.receiver === undefined) this.destroy();
  }

  /** An idle connection does not keep the process alive. */
  release(): void {
    if (this.#isLeft || this.#idle.length >= idleConnectionsMax) return this.destroy();
    this.isReused = true;
    this.#session.hasKeptConnection = true;
    this.socket.unref();
    this.#idle.push(this);
  }

  /** Closes the connection after a complete response that does not allow another request. */
  retire(): void {
    this.destroy();
    if (!this.#session.hasKeptConnection) this.#pool.session ??= this.#session;
  }

  /** Safety: takes effect before the `close` event, so that no request can rely on a session that has ended. */
  destroy(error?: Error): void {
    const { receiver } = this;
    if (!this.#pool.open.delete(this)) return;
    if (this.#pool.open.size === 0) this.#pool.session = undefined;
    const at = this.#idle.indexOf(this);
    if (at !== -1) this.#idle.splice(at, 1);
    this.receiver = undefined;
    this.socket.destroy();
    receiver?.onClose(error);
  }
}
