/**
 * One client connection, which orders its requests. Pipelined requests run concurrently while all of them are safe. An
 * unsafe one runs alone (RFC 9112, section 9.3.2), so a GET that is sent after a PUT sees it.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { bytesFlushed } from '../../../network/sockets/write-progress.ts';
import { principalOf, type Principal } from '../../service/access.ts';
import type { ConnectionAccount } from './connection-account.ts';
import type { DirectConnection } from './direct-connection.ts';
import type { RequestHead } from './carrier.ts';

/** An `Exchange`, as its connection sees it. */
interface QueuedExchange {
  readonly request: RequestHead;
  readonly safe: boolean;
  entered: boolean;
}

export class HttpConnection<Queued extends QueuedExchange = QueuedExchange> {
  readonly socket: Socket;
  readonly principal: ConnectionPrincipal;
  readonly account: ConnectionAccount;
  /** The fast path's reader. Undefined once Node's parser has taken over. */
  direct: DirectConnection | undefined;
  /** The header limit with which Node's parser has taken over. */
  parserBytesMax = Infinity;
  /** The last request has arrived. Any further ones are dropped. */
  closing = false;
  /** The latest request whose body is streamed. It has a timeout of its own (`parse/upload.ts`). */
  upload: Queued | undefined;
  /** The `allowedOrigin` of the latest request, for an error that is sent without a request. */
  allowedOrigin: string | undefined;
  /** Multiplies the time for which the client may read nothing. It outlasts a response, whose end may be unsent. */
  stallTimeoutFactor = 1;
  #latest: Queued | undefined;
  #running = 0;
  #isUnsafeRunning = false;
  readonly #waiting: Queued[] = [];
  /** The flushed byte count that `stalledMs` last saw, or -1 if no output was pending, and when it last changed. */
  #flushedBytes = -1;
  #flushedAt = 0;
  #queuedResponses = 0;
  #onQueueSent: (() => void) | undefined;
  readonly #onClosed = new Set<() => void>();
  readonly #start: (exchange: Queued) => void;

  constructor(socket: Socket, account: ConnectionAccount, start: (exchange: Queued) => void) {
    this.socket = socket;
    this.principal = new ConnectionPrincipal(socket.remoteAddress);
    this.account = account;
    this.#start = start;
    socket.once('close', () => {
      for (const callback of this.#onClosed) callback();
      this.#onClosed.clear();
    });
  }

  /**
   * Calls back once when the connection closes, or soon if it has. Returns a function that cancels this. A pipelined
   * response cannot report the close itself, because it has no socket until the earlier ones are sent.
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
   * How long the client has read none of its pending output. It is polled, so that responses need not read a clock.
   * `now` is in ms on the caller's clock.
   */
  stalledMs(now: number): number {
    const flushedBytes = this.socket.writableLength === 0 ? -1 : bytesFlushed(this.socket);
    if (flushedBytes !== -1 && flushedBytes === this.#flushedBytes) return now - this.#flushedAt;
    this.#flushedBytes = flushedBytes;
    this.#flushedAt = now;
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

  get pendingRequests(): number {
    return this.#running + this.#waiting.length;
  }

  /** Starts the exchange, now or once the earlier ones have finished. */
  enter(exchange: Queued): void {
    this.#latest = exchange;
    exchange.entered = true;
    if (this.#waiting.length === 0 && this.#mayRun(exchange)) this.#run(exchange);
    else this.#waiting.push(exchange);
  }

  /** Call when a running exchange has responded or was abandoned. */
  leave(): void {
    this.#running -= 1;
    this.#isUnsafeRunning = false;
    for (let next = this.#waiting[0]; next !== undefined && this.#mayRun(next); next = this.#waiting[0]) {
      this.#waiting.shift();
      this.#run(next);
    }
  }

  /** Call for a complete response that Node holds back until the earlier ones are sent. */
  noteQueued(response: ServerResponse): void {
    this.#queuedResponses += 1;
    response.once('finish', () => {
      this.#queuedResponses -= 1;
      if (this.#queuedResponses === 0) this.#onQueueSent?.();
    });
  }

  /**
   * Calls back once no response is queued. Safety: bytes that were written to the socket before that would overtake
   * the queue, and the client could take an applied write for refused.
   */
  afterQueuedResponses(callback: () => void): void {
    if (this.#queuedResponses === 0) callback();
    else this.#onQueueSent = callback;
  }

  /**
   * Decides how to handle malformed input. Complete requests before it still get their responses.
   *
   * Safety: the client attributes an error written directly to the socket to its oldest pending request. It could then
   * take a running write for refused. So the error is written only if no earlier request is pending.
   */
  afterBrokenBytes(): 'answer' | 'finish_earlier' | 'cut_off' {
    if (this.pendingRequests === 0) return 'answer';
    if (this.#latest?.request.complete === true) return 'finish_earlier';
    return this.pendingRequests === 1 ? 'answer' : 'cut_off';
  }

  #mayRun(exchange: Queued): boolean {
    return this.#running === 0 || (exchange.safe && !this.#isUnsafeRunning);
  }

  #run(exchange: Queued): void {
    this.#running += 1;
    this.#isUnsafeRunning = !exchange.safe;
    this.#start(exchange);
  }
}

/** The principal of one connection, from its bearer token (RFC 6750). A token is hashed only when the header changes. */
class ConnectionPrincipal {
  #header: string | undefined;
  #principal: Principal;

  constructor(address: string | undefined) {
    this.#principal = principalOf(undefined, address);
  }

  of(header: string | undefined): Principal {
    if (header !== this.#header) {
      this.#header = header;
      this.#principal = principalOf(/^Bearer +(\S+)$/i.exec(header ?? '')?.[1], this.#principal.address);
    }
    return this.#principal;
  }
}
