/**
 * One end of a connection between two threads, with as much of `net.Socket` as HTTP needs. Unlike a TCP port or a Unix
 * socket, a message port has no address, so no other process can reach it and a crash leaves nothing behind.
 */
import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';
import { setImmediate } from '../base/real-timers.ts';
import { isEventLoopTurnOver } from '../base/event-loop-turns.ts';

/**
 * Data, as Latin-1 if it is short, the number of bytes that the reader has taken, null for the end of the data,
 * or the fields of a message that bypasses the stream.
 */
type Message = ArrayBuffer | string | number | null | readonly unknown[];

interface Chunk {
  readonly chunk: Buffer | string;
  readonly encoding: BufferEncoding;
}

interface PortSocketOptions {
  readonly allowHalfOpen: boolean;
  /** For the application's end, whose thread must also renew leases. */
  readonly limitsTurns?: boolean;
}

/** A port queues without limit, so a writer waits while the reader has not taken this much. */
const windowBytes = 256 * 1024;

/** Up to this size, copying a string costs less than allocating and transferring a buffer. */
const stringBytesMax = 16 * 1024;

export class PortSocket extends Duplex {
  /** Receives what the other end has passed to `post`. */
  onMessage: ((fields: readonly unknown[]) => void) | undefined;
  readonly #port: MessagePort;
  #sentBytes = 0;
  #takenByPeerBytes = 0;
  #resumeWriting: (() => void) | undefined;
  #unreportedBytes = 0;
  #wantsData = false;
  readonly #limitsTurns: boolean;
  #deferredEvents = 0;

  constructor(port: MessagePort, { allowHalfOpen, limitsTurns = false }: PortSocketOptions) {
    super({ allowHalfOpen, decodeStrings: false });
    this.#port = port;
    this.#limitsTurns = limitsTurns;
    port.on('message', (message: Message) => this.#handleInOrder(() => this.#receive(message)));
    port.once('close', () => this.#handleInOrder(() => this.#peerClosed()));
  }

  get bytesWritten(): number {
    return this.#sentBytes + this.writableLength;
  }

  /** Bypasses the stream and its flow control, so the caller must bound what it sends. */
  post(fields: readonly unknown[]): void {
    this.#port.postMessage(fields);
  }

  override _writev(chunks: readonly Chunk[], done: () => void): void {
    const isShort = chunks.reduce((length, { chunk }) => length + chunk.length, 0) <= stringBytesMax;
    if (isShort) {
      let text = '';
      for (const one of chunks)
        text += one.encoding === 'latin1' ? (one.chunk as string) : bytesOf(one).toString('latin1');
      this.#sentBytes += text.length;
      if (text !== '') this.#port.postMessage(text);
    } else {
      // A buffer of its own, because a chunk may be a small view of a large or shared one.
      const parts = chunks.map(bytesOf);
      const bytes = Buffer.allocUnsafeSlow(parts.reduce((length, part) => length + part.length, 0));
      parts.reduce((at, part) => at + part.copy(bytes, at), 0);
      this.#sentBytes += bytes.length;
      this.#port.postMessage(bytes.buffer, [bytes.buffer]);
    }
    this.#resumeWriting = done;
    this.#maybeResumeWriting();
  }

  override _final(done: () => void): void {
    this.#port.postMessage(null);
    done();
  }

  override _read(): void {
    this.#wantsData = true;
    this.#maybeReport();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#port.close();
    done(error);
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  resetAndDestroy(): this {
    return this.destroy();
  }

  /** The pool calls these two, so that only a connection in use keeps the process alive. */
  ref(): void {
    this.#port.ref();
  }

  unref(): void {
    this.#port.unref();
  }

  /** These have no effect: a port neither delays data nor breaks silently. */
  setTimeout(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  setNoDelay(): this {
    return this;
  }

  /** A port delivers up to 1,000 messages in one turn of the event loop, if each arrives before the last is handled. */
  #handleInOrder(handle: () => void): void {
    if (this.#deferredEvents === 0 && !(this.#limitsTurns && isEventLoopTurnOver())) return handle();
    this.#deferredEvents += 1;
    setImmediate(() => {
      this.#deferredEvents -= 1;
      handle();
    });
  }

  #receive(message: Message): void {
    if (message === null) return this.#endReading();
    if (Array.isArray(message)) return this.destroyed ? undefined : this.onMessage?.(message);
    if (typeof message === 'number') {
      this.#takenByPeerBytes += message;
      return this.#maybeResumeWriting();
    }
    const bytes = typeof message === 'string' ? Buffer.from(message, 'latin1') : Buffer.from(message as ArrayBuffer);
    this.#unreportedBytes += bytes.length;
    this.#wantsData = false;
    if (this.push(bytes)) this._read();
  }

  #maybeResumeWriting(): void {
    if (this.#sentBytes - this.#takenByPeerBytes > windowBytes) return;
    const resume = this.#resumeWriting;
    this.#resumeWriting = undefined;
    resume?.();
  }

  /** A waiting writer is always released: it has sent more than a window, and half of one triggers a report. */
  #maybeReport(): void {
    if (!this.#wantsData || this.#unreportedBytes < windowBytes / 2) return;
    this.#port.postMessage(this.#unreportedBytes);
    this.#unreportedBytes = 0;
  }

  #endReading(): void {
    this.push(null);
    // Emits 'end' even without a reader, as on an idle pooled connection.
    this.read(0);
  }

  /** As with TCP, the data that has arrived can still be read. */
  #peerClosed(): void {
    if (this.readableEnded) return void this.destroy();
    this.once('end', () => this.destroy());
    this.#endReading();
  }
}

function bytesOf({ chunk, encoding }: Chunk): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk;
}
