/** A response that is sent in chunks, as fast as the client reads it. */
import type { Writable } from 'node:stream';
import type { PartWriter } from './carrier.ts';
import type { HttpConnection } from './connection.ts';

export interface ResponseStreamOptions {
  readonly writer: PartWriter;
  /** Holds the bytes that `writer` has not flushed. */
  readonly buffer: Writable;
  readonly connection: Pick<HttpConnection, 'socket' | 'whenClosed'>;
  /** The connection is closed if the client reads nothing for this long. */
  readonly stallTimeoutMs: number;
  readonly ended: () => void;
}

export class ResponseStream {
  readonly #options: ResponseStreamOptions;
  #ended = false;
  #draining: Promise<void> | undefined;
  readonly #unsubscribe: () => void;

  constructor(options: ResponseStreamOptions) {
    this.#options = options;
    this.#unsubscribe = options.connection.whenClosed(() => this.#end());
  }

  /** The stream has ended or the client has disconnected, so further data is dropped. */
  get gone(): boolean {
    return this.#ended;
  }

  /** Resolves when the buffer can take more, or the client has disconnected. */
  async write(data: string | Buffer): Promise<void> {
    if (this.#ended || this.#options.writer.write(data)) return;
    await this.#drained();
  }

  /** Writes without waiting. The caller applies backpressure with `queuedBytes`. */
  send(text: string): void {
    if (this.#ended || this.#options.writer.write(text) || this.#draining !== undefined) return;
    this.#draining = this.#drained().then(() => (this.#draining = undefined));
  }

  /** Passes what was sent to the socket now. Node's response would hold it until the current tick ends. */
  flush(): void {
    const { buffer } = this.#options;
    if (!this.#ended && buffer.writableCorked > 0) buffer.uncork();
  }

  /** Bytes that were written but not yet flushed to the client. */
  get queuedBytes(): number {
    return this.#ended ? 0 : this.#options.buffer.writableLength;
  }

  /** Resolves when the buffer can take more, or the client has disconnected. */
  async drained(): Promise<void> {
    await this.#draining;
  }

  end(text: string): void {
    if (this.#ended) return;
    this.#options.writer.end(text);
    this.#end();
  }

  #drained(): Promise<void> {
    const { buffer, connection, stallTimeoutMs } = this.#options;
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        unsubscribe();
        buffer.off('drain', finish).off('close', finish);
        resolve();
      };
      const timer = setTimeout(() => connection.socket.destroy(), stallTimeoutMs);
      const unsubscribe = connection.whenClosed(finish);
      buffer.once('drain', finish).once('close', finish);
    });
  }

  #end(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#unsubscribe();
    this.#options.ended();
  }
}
