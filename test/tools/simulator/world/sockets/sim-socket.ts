/** One end of a simulated TCP connection, with the members of `net.Socket` that the transport uses. */
import { EventEmitter } from 'node:events';
import type { Stream, Wire } from './wire.ts';

export interface SimSocketOptions {
  readonly remoteAddress: string;
  readonly wire: Wire;
  readonly isBlocked: () => boolean;
  /** Runs an event in the socket's process, after the current one. */
  readonly deliverLater: (event: () => void) => void;
  /** Runs an event in the socket's process: at once, after a pause, or never if the process has ended. */
  readonly deliver: (event: () => void) => void;
  readonly onWrite: (bytes: Buffer) => void;
  readonly onDestroyed: () => void;
}

/** The operating system accepts this much before `writableLength` grows. */
const sendBufferBytes = 64 * 1024;

export class SimSocket extends EventEmitter implements Stream {
  readonly remoteAddress: string;
  readonly remotePort = 1;
  readonly readableLength = 0;
  bytesWritten = 0;
  queuedBytes = 0;
  destroyed = false;
  readonly #options: SimSocketOptions;
  #queue: Buffer[] = [];
  #other: SimSocket | undefined;
  #mustSendEnd = false;

  constructor(options: SimSocketOptions) {
    super();
    this.#options = options;
    this.remoteAddress = options.remoteAddress;
  }

  static connect(one: SimSocket, other: SimSocket): void {
    one.#other = other;
    other.#other = one;
  }

  get writableLength(): number {
    return Math.max(0, this.queuedBytes - sendBufferBytes);
  }

  get hasMore(): boolean {
    return (this.queuedBytes > 0 || this.#mustSendEnd) && this.#other?.destroyed === false;
  }

  get isBlocked(): boolean {
    return this.#options.isBlocked();
  }

  write(chunk: Buffer, onWritten?: () => void): void {
    if (!this.destroyed) {
      this.#queue.push(Buffer.from(chunk));
      this.queuedBytes += chunk.length;
      this.bytesWritten += chunk.length;
      this.#options.onWrite(chunk);
      this.#options.wire.offer(this);
    }
    onWritten?.();
  }

  take(bytesMax: number): () => void {
    const other = this.#other;
    if (this.queuedBytes === 0) {
      this.#mustSendEnd = false;
      return () => other?.receive('end');
    }
    let chunks = 0;
    for (let bytes = 0; bytes < bytesMax && chunks < this.#queue.length; chunks += 1) {
      bytes += (this.#queue[chunks] as Buffer).length;
    }
    const taken = chunks === 1 ? (this.#queue.shift() as Buffer) : Buffer.concat(this.#queue.splice(0, chunks));
    if (taken.length > bytesMax) this.#queue.unshift(taken.subarray(bytesMax));
    const segment = taken.subarray(0, bytesMax);
    this.queuedBytes -= segment.length;
    return () => other?.receive('data', segment);
  }

  /** Emits an event in the socket's process, unless the socket is destroyed by then. */
  receive(event: 'connect' | 'data' | 'end' | 'error', payload?: Buffer | Error): void {
    this.#options.deliver(() => {
      if (!this.destroyed) this.emit(event, payload);
    });
  }

  fail(code: 'ECONNREFUSED' | 'ECONNRESET'): void {
    this.receive('error', Object.assign(new Error(code), { code }));
  }

  /** Discards what has not been sent. */
  destroy(): void {
    if (this.destroyed) return;
    this.#queue = [];
    this.queuedBytes = 0;
    this.destroySoon();
  }

  destroySoon(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.#mustSendEnd = true;
    this.#options.wire.offer(this);
    this.#options.onDestroyed();
    this.#options.deliverLater(() => this.emit('close'));
  }

  // These tune a real socket, and change nothing that the transport can observe here.
  readonly setNoDelay = noEffect;
  readonly setTimeout = noEffect;
  readonly cork = noEffect;
  readonly uncork = noEffect;
  readonly pause = noEffect;
}

function noEffect(): void {
  return undefined;
}
