/**
 * One client connection: in which order its requests run. Requests that were sent without waiting for answers
 * (pipelined) run side by side while all of them are safe; one that may change something runs alone (RFC 9112,
 * section 9.3.2): a GET sent after a PUT sees it.
 */
import type { Socket } from 'node:net';
import { bytesFlushed } from '../../../network/sockets/write-progress.ts';
import { ConnectionPrincipal } from './authorization.ts';
import type { DirectConnection } from './direct-connection.ts';
import type { Exchange } from './exchange.ts';

export class Connection {
  readonly socket: Socket;
  readonly principal: ConnectionPrincipal;
  /** Who reads it, until that is Node. */
  direct: DirectConnection | undefined;
  /** The last request has come: what still arrives is dropped unserved. */
  closing = false;
  /** The latest request whose body is streamed. It has a timeout of its own (`parse/upload.ts`). */
  upload: Exchange | undefined;
  #latest: Exchange | undefined;
  #running = 0;
  #changing = false;
  readonly #waiting: Exchange[] = [];
  /** As `stalledMs` last found it, and since when that is so; -1: nothing waited. */
  #takenBytes = -1;
  #takenAt = 0;
  readonly #onClosed = new Set<() => void>();
  readonly #start: (exchange: Exchange) => void;

  constructor(socket: Socket, start: (exchange: Exchange) => void) {
    this.socket = socket;
    this.principal = new ConnectionPrincipal(socket.remoteAddress);
    this.#start = start;
    socket.once('close', () => {
      for (const callback of this.#onClosed) callback();
      this.#onClosed.clear();
    });
  }

  /**
   * Calls back once, when it is closed or if it is already. Returns how to take that back. A response does not tell it while those before it
   * are unanswered: it has no socket yet.
   */
  whenClosed(callback: () => void): () => void {
    this.#onClosed.add(callback);
    if (this.socket.closed) setImmediate(() => this.#onClosed.delete(callback) && callback());
    return () => this.#onClosed.delete(callback);
  }

  /** Like `whenClosed`, but also for a half-close, which is all that arrives when a client process ends. */
  whenClientEnds(callback: () => void): () => void {
    const { socket } = this;
    const cancel = this.whenClosed(callback);
    if (socket.readableEnded) callback();
    else socket.once('end', callback);
    return () => {
      cancel();
      socket.off('end', callback);
    };
  }

  /**
   * Asked now and then, so that no answer has to look at a clock: for how long the client has taken nothing of what waits for it. `now` in ms, by
   * a clock of the asker's.
   */
  stalledMs(now: number): number {
    const takenBytes = this.socket.writableLength === 0 ? -1 : bytesFlushed(this.socket);
    if (takenBytes !== -1 && takenBytes === this.#takenBytes) return now - this.#takenAt;
    this.#takenBytes = takenBytes;
    this.#takenAt = now;
    return 0;
  }

  /**
   * Closes the connection once the client closes its side. A half-close looks like a disconnect until a write fails,
   * so an endless response would otherwise hold its resources for a client that has left.
   */
  closeWithClient(): void {
    const close = (): void => this.socket.destroySoon();
    if (this.socket.readableEnded) close();
    else this.socket.once('end', close);
  }

  /** Requests begun and not yet answered. */
  get unanswered(): number {
    return this.#running + this.#waiting.length;
  }

  /** Starts it, now or once those before it are answered. */
  enter(exchange: Exchange): void {
    this.#latest = exchange;
    exchange.entered = true;
    if (this.#waiting.length === 0 && this.#mayRun(exchange)) this.#run(exchange);
    else this.#waiting.push(exchange);
  }

  /** A running exchange was answered or abandoned. */
  leave(): void {
    this.#running -= 1;
    this.#changing = false;
    for (let next = this.#waiting[0]; next !== undefined && this.#mayRun(next); next = this.#waiting[0]) {
      this.#waiting.shift();
      this.#run(next);
    }
  }

  /**
   * What may be done about bytes that are no request. A problem written straight to the socket would be taken for the
   * answer to the first request that is unanswered, and would call a write refused that is under way (safety): so it
   * is written only where it means the right one. Whole requests before the broken bytes still get their answers.
   */
  afterBrokenBytes(): 'answer' | 'finish_earlier' | 'cut_off' {
    if (this.unanswered === 0) return 'answer';
    if (this.#latest?.request.complete === true) return 'finish_earlier';
    return this.unanswered === 1 ? 'answer' : 'cut_off';
  }

  #mayRun(exchange: Exchange): boolean {
    return this.#running === 0 || (exchange.safe && !this.#changing);
  }

  #run(exchange: Exchange): void {
    this.#running += 1;
    this.#changing = !exchange.safe;
    this.#start(exchange);
  }
}
