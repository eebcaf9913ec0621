/**
 * Serves plain requests directly on the socket. Node's parser, request and response objects and streams take two thirds
 * of the CPU time of a get. The first request that is not plain hands the connection to Node permanently, so this code
 * handles only the simplest case of HTTP.
 *
 * It serves one request at a time. Pipelined requests wait.
 */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { LimitsConfig } from '../../../config/config.ts';
import { readInPlace } from '../../../network/sockets/read-in-place.ts';
import type { DirectResponder, PartWriter, WholeRequest } from './carrier.ts';
import { PlainRequests, type RequestParts } from './plain-request.ts';
import { WholeResponder, type RespondWhole } from './whole-responder.ts';

export interface DirectConnectionOptions {
  /** The socket as it was accepted. `DirectConnection.socket` replaces it. */
  readonly accepted: Socket;
  readonly limits: Pick<LimitsConfig, 'headerBytesMax' | 'headersTimeoutMs' | 'keepAliveTimeoutMs'>;
  /** Must respond through `response`, or destroy the socket. */
  readonly serve: (request: WholeRequest, response: DirectResponder) => void;
  /** Hands the connection to Node. The bytes received so far are passed on after this call. */
  readonly leaveToNode: () => void;
}

/** A body up to this size is copied into one buffer with the headers. Above it, a second buffer is cheaper. */
const copiedBodyBytesMax = 16 * 1024;
/** Below this, pipelined input does not pause the socket, so that a lock's waiter still notices when its client ends. */
const earlyBytesMax = 4096;

export class DirectConnection implements DirectResponder {
  readonly shouldKeepAlive = true;
  readonly socket: Socket;
  readonly #options: DirectConnectionOptions;
  readonly #requests: PlainRequests;
  readonly #keepAlive: string;
  #head = '';
  #hasBody = true;
  #closesConnection = false;
  /** A request is in flight, or its response has not been flushed. */
  #busy = false;
  /** Bytes that arrived while `#busy`. */
  #early: Buffer | undefined;
  /** Can be set while `#early` waits. */
  #halfClosed = false;
  #isHandedOver = false;
  /** Whether the connection was opened or received data since the last call of `overdue`. */
  #isRecentlyActive = true;
  #hasReceived = false;
  #idleSince = 0;

  constructor(options: DirectConnectionOptions) {
    this.#options = options;
    const { accepted, limits } = options;
    this.#requests = new PlainRequests(limits);
    // The same headers as Node sends.
    this.#keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(limits.keepAliveTimeoutMs / 1000)}\r\n\r\n`;
    this.socket = readInPlace(accepted, this.#onBytes).on('end', this.#onEnd).on('error', ignore);
  }

  /**
   * Returns the idle timeout that the connection has exceeded, if any. It is polled, so that requests need not read a
   * clock. `now` is in ms on the caller's clock.
   */
  overdue(now: number): 'headersTimeoutMs' | 'keepAliveTimeoutMs' | undefined {
    if (this.#isRecentlyActive || this.#busy) {
      this.#isRecentlyActive = false;
      this.#idleSince = now;
      return undefined;
    }
    const limit = this.#hasReceived ? 'keepAliveTimeoutMs' : 'headersTimeoutMs';
    return now - this.#idleSince < this.#options.limits[limit] ? undefined : limit;
  }

  /** Serves a plain request that has arrived without framing. Returns false for any other, which must be sent as bytes. */
  maybeServe(parts: RequestParts, maybeRespond: RespondWhole): boolean {
    const request = this.#busy || this.#isHandedOver ? undefined : this.#requests.readParts(parts);
    if (request === undefined) return false;
    this.#isRecentlyActive = true;
    this.#hasReceived = true;
    const respond: RespondWhole = (status, headers, body) => {
      if (!maybeRespond(status, headers, this.#hasBody ? body : '')) return false;
      this.#busy = false;
      return true;
    };
    this.#serve(request, new WholeResponder(respond, this));
    return true;
  }

  writeHead(status: number, headers: string[]): void {
    let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n`;
    for (let at = 0; at < headers.length; at += 2)
      head += (headers[at] as string) + ': ' + (headers[at + 1] as string) + '\r\n';
    // Only a response that closes the connection has a Connection header, and it is the last one.
    this.#closesConnection = headers.at(-2) === 'Connection';
    this.#head = `${head}Date: ${httpDate()}\r\n${this.#closesConnection ? '\r\n' : this.#keepAlive}`;
  }

  end(body: Buffer | string): void {
    const { socket } = this;
    if (socket.destroyed) return;
    const isFlushed = this.#write(this.#hasBody ? body : '');
    if (this.#closesConnection || (this.#halfClosed && this.#early === undefined)) return socket.destroySoon();
    if (isFlushed && this.#early === undefined) this.#busy = false;
    else if (isFlushed) process.nextTick(this.#resume);
    else socket.once('drain', this.#resume);
  }

  inChunks(): PartWriter {
    this.#head = `${this.#head.slice(0, -2)}Transfer-Encoding: chunked\r\n\r\n`;
    return {
      write: (part) => !this.socket.destroyed && this.#write(chunkOf(part, '')),
      end: (part) => this.end(chunkOf(part, '0\r\n\r\n')),
    };
  }

  /** Sends the headers too, if they are still unsent. */
  #write(body: Buffer | string): boolean {
    const { socket } = this;
    // Headers are Latin-1 and JSON is UTF-8, so they can share a string only if the body is ASCII.
    if (typeof body === 'string' && Buffer.byteLength(body) !== body.length) return this.#write(Buffer.from(body));
    const head = this.#head;
    this.#head = '';
    if (typeof body === 'string') return socket.write(head + body, 'latin1');
    if (body.length > copiedBodyBytesMax) {
      socket.cork();
      socket.write(head, 'latin1');
      const isFlushed = socket.write(body);
      socket.uncork();
      return isFlushed;
    }
    const whole = Buffer.allocUnsafe(head.length + body.length);
    whole.write(head, 'latin1');
    whole.set(body, head.length);
    return socket.write(whole);
  }

  /** The buffer of `chunk` is reused (`read-in-place.ts`), so anything that is kept must be copied. */
  readonly #onBytes = (chunk: Buffer): void => {
    // After the handover, this runs only if Node's parser has released the socket.
    if (this.#isHandedOver) return void this.socket.emit('data', Buffer.from(chunk));
    this.#isRecentlyActive = true;
    this.#hasReceived = true;
    if (this.#busy) {
      this.#early = Buffer.concat(this.#early === undefined ? [chunk] : [this.#early, chunk]);
      if (this.#early.length >= earlyBytesMax) this.socket.pause();
      return;
    }
    const request = this.#requests.read(chunk);
    if (request === undefined) return this.#leaveToNode(chunk);
    this.#serve(request, this);
  };

  #serve(request: WholeRequest, response: DirectResponder): void {
    this.#busy = true;
    this.#hasBody = request.method !== 'HEAD';
    this.#options.serve(request, response);
  }

  readonly #resume = (): void => {
    this.#busy = false;
    const early = this.#early;
    if (early === undefined && this.#halfClosed) return this.socket.destroySoon();
    if (early === undefined || this.socket.destroyed) return;
    this.#early = undefined;
    this.socket.resume();
    this.#onBytes(early);
  };

  readonly #onEnd = (): void => {
    this.#halfClosed = true;
    if (!this.#busy) this.socket.end();
  };

  #leaveToNode(chunk: Buffer): void {
    const { socket } = this;
    this.#isHandedOver = true;
    socket.off('data', this.#onBytes).off('end', this.#onEnd).off('error', ignore);
    // A socket that does not read in place may have buffered more, which Node's direct reads must not overtake.
    const received = [chunk];
    while (socket.readableLength > 0) received.push(socket.read() as Buffer);
    this.#options.leaveToNode();
    // Node now reads below the stream layer. It accepts the bytes that were already read as a 'data' event.
    socket.emit('data', Buffer.concat(received));
    if (this.#halfClosed) socket.emit('end');
  }
}

/** Frames `part` (RFC 9112, section 7.1) and appends `after`. An empty chunk would end the response. */
function chunkOf(part: Buffer | string, after: string): Buffer | string {
  if (part.length === 0) return after;
  const [before, rest] = [`${Buffer.byteLength(part).toString(16)}\r\n`, `\r\n${after}`];
  return typeof part === 'string'
    ? before + part + rest
    : Buffer.concat([Buffer.from(before), part, Buffer.from(rest)]);
}

function ignore(): void {
  // The 'close' event follows, and is handled.
}

let dateText = '';
let dateUntil = 0;

/** Formats the date at most once a second. */
function httpDate(): string {
  const now = Date.now();
  if (now >= dateUntil) {
    dateUntil = now - (now % 1000) + 1000;
    dateText = new Date(now).toUTCString();
  }
  return dateText;
}
