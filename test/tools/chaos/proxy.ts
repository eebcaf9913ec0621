/**
 * A proxy at a node's advertised peer address. It carries both directions of every connection that other nodes open to
 * it. The dialer is identified by its source address if it has its own, or else by its hello.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { decodeFrame } from '../../../src/network/transport/frames.ts';
import { frameHeaderBytes } from '../../../src/network/transport/wire.ts';
import type { Condition, Links } from './links.ts';
import { Pipe } from './pipe.ts';
import type { SourceAddresses } from './source-addresses.ts';

export interface PeerProxyOptions {
  readonly nodeId: string;
  /** The port on 127.0.0.1 on which the node itself listens. */
  readonly target: number;
  readonly links: Links;
  readonly sources?: Pick<SourceAddresses, 'nodeAt'> | undefined;
}

interface Relay {
  readonly dialer: string;
  close(): void;
  reset(): void;
}

/** Longer than any hello. */
const helloBytesMax = 1024;

export class PeerProxy {
  readonly #options: PeerProxyOptions;
  readonly #relays = new Set<Relay>();
  /** Connections that have not named their dialer yet. */
  readonly #unidentified = new Set<Socket>();
  #server: Server | undefined;
  #port = 0;

  constructor(options: PeerProxyOptions) {
    this.#options = options;
  }

  /** Listens on 127.0.0.1; later calls listen on the same port again. */
  async listen(port = this.#port): Promise<void> {
    if (this.#server !== undefined) return;
    this.#port = port;
    const server = createServer((socket) => this.#accept(socket));
    this.#server = server;
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen({ port, host: '127.0.0.1' }, resolve);
    });
  }

  /** Refuses new connections and closes existing ones, as happens when the node's process exits. */
  async stopListening(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    if (server === undefined) return;
    const closed = new Promise<void>((resolve) => server.close(() => resolve()));
    for (const relay of this.#relays) relay.close();
    for (const socket of this.#unidentified) socket.destroy();
    await closed;
  }

  /** Ends the connections of one node with RST. */
  resetAll(peer: string): void {
    for (const relay of this.#relays) if (relay.dialer === peer) relay.reset();
  }

  #accept(socket: Socket): void {
    socket.on('error', () => undefined);
    this.#unidentified.add(socket);
    socket.on('close', () => this.#unidentified.delete(socket));
    const source = this.#options.sources?.nodeAt(socket.remoteAddress);
    const chunks: Buffer[] = [];
    const onData = (chunk: Buffer): void => {
      chunks.push(chunk);
      const bytes = Buffer.concat(chunks);
      const dialer: Dialer = source === undefined ? dialerOf(bytes) : { type: 'known', nodeId: source };
      if (dialer.type === 'unfinished') return;
      socket.off('data', onData);
      this.#unidentified.delete(socket);
      if (dialer.type === 'known') this.#relay(socket, dialer.nodeId, bytes);
      else socket.destroy();
    };
    socket.on('data', onData);
  }

  #relay(socket: Socket, dialer: string, hello: Buffer): void {
    const { nodeId, target, links } = this.#options;
    const dials = (): Condition['dials'] => links.condition(dialer, nodeId).dials;
    if (dials() === 'reset') return reset(socket);
    const upstream = connect({ host: '127.0.0.1', port: target });
    const isDropped = (): boolean => dials() === 'dropped';
    const there = new Pipe(socket, upstream, links, [dialer, nodeId], isDropped);
    const back = new Pipe(upstream, socket, links, [nodeId, dialer], isDropped);
    const unsubscribe = links.onChange(() => {
      if (dials() === 'reset') relay.reset();
    });
    const ended = (): void => {
      unsubscribe();
      this.#relays.delete(relay);
      there.close();
      back.close();
    };
    const relay: Relay = {
      dialer,
      close: () => {
        ended();
        socket.destroy();
        upstream.destroy();
      },
      reset: () => {
        ended();
        reset(socket);
        reset(upstream);
      },
    };
    this.#relays.add(relay);
    socket.setNoDelay(true);
    upstream.setNoDelay(true);
    // An error on one side closes the other at once. Silent packet loss, where the process lives on, is up to `Pipe`.
    for (const [one, other] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      one.on('error', () => undefined);
      one.on('close', (failed) => {
        if (!failed) return;
        ended();
        other.destroy();
      });
    }
    socket.on('close', () => {
      if (upstream.destroyed) ended();
    });
    upstream.on('close', () => {
      if (socket.destroyed) ended();
    });
    there.push(hello);
  }
}

/**
 * Sends RST if possible. On a socket that is shutting down, libuv rejects the reset with EINVAL. Node then neither
 * closes nor releases the handle, and the process spins at exit.
 */
function reset(socket: Socket): void {
  if (socket.connecting || socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}

type Dialer =
  | { readonly type: 'known'; readonly nodeId: string }
  /** The hello is incomplete. */
  | { readonly type: 'unfinished' }
  /** Not a node of this cluster. */
  | { readonly type: 'unknown_peer' };

function dialerOf(bytes: Buffer): Dialer {
  if (bytes.length < frameHeaderBytes) return { type: 'unfinished' };
  const end = frameHeaderBytes + bytes.readUInt32BE(0);
  if (end > helloBytesMax) return { type: 'unknown_peer' };
  if (bytes.length < end) return { type: 'unfinished' };
  try {
    const frame = decodeFrame(bytes.subarray(frameHeaderBytes, end));
    return frame.type === 'hello' ? { type: 'known', nodeId: frame.hello.nodeId } : { type: 'unknown_peer' };
  } catch {
    return { type: 'unknown_peer' };
  }
}
