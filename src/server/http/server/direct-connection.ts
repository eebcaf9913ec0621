/**
 * Reads and answers plain requests for single keys on the socket itself: Node's parser, its request and response objects and their streams take
 * two thirds of the processor time of a get that is answered through them. With the first request that is not plain the connection becomes
 * one of Node's for good, so that nothing about HTTP is decided here but the simplest case.
 *
 * One request at a time: what a client sends before it was answered waits in the socket.
 */
import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { LimitsConfig } from '../../../config/config.ts';
import { readInPlace } from '../../../network/sockets/read-in-place.ts';
import type { Responder, WholeRequest } from './carrier.ts';
import { PlainRequests } from './plain-request.ts';

export interface DirectConnectionOptions {
  /** As it was accepted; `socket` takes its place. */
  readonly accepted: Socket;
  readonly limits: Pick<LimitsConfig, 'headerBytesMax' | 'headersTimeoutMs' | 'keepAliveTimeoutMs'>;
  /** Sees to it that the request is answered through `response`, or the socket destroyed. */
  readonly serve: (request: WholeRequest, response: Responder) => void;
  /** Node is to serve the connection from here on. What has arrived is handed to it behind this call. */
  readonly leaveToNode: () => void;
}

/** An answer up to this size leaves in one piece; copying more costs more than a second piece. */
const onePieceBytesMax = 16 * 1024;

export class DirectConnection implements Responder {
  readonly shouldKeepAlive = true;
  readonly socket: Socket;
  readonly #options: DirectConnectionOptions;
  readonly #requests: PlainRequests;
  readonly #keepAlive: string;
  #head = '';
  #hasBody = true;
  #ends = false;
  /** A request is under way, or its answer is not taken yet. */
  #busy = false;
  /** What came meanwhile. The socket is paused then. */
  #early: Buffer | undefined;
  /** Can be set while `#early` waits: a socket that does not read in place reports its end even when paused. */
  #halfClosed = false;
  #isLeft = false;
  /** Something came since `overdue` was last asked, if only the connection itself; and ever. */
  #isUsed = true;
  #wasUsed = false;
  #idleSince = 0;

  constructor(options: DirectConnectionOptions) {
    this.#options = options;
    const { accepted, limits } = options;
    this.#requests = new PlainRequests(limits);
    // As Node says it.
    this.#keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(limits.keepAliveTimeoutMs / 1000)}\r\n\r\n`;
    this.socket = readInPlace(accepted, this.#onBytes).on('end', this.#onEnd).on('error', ignore);
  }

  /**
   * Asked now and then, so that no request has to look at a clock: which of its limits it has outlasted without a word. `now` in ms, by a clock of
   * the asker's.
   */
  overdue(now: number): 'headersTimeoutMs' | 'keepAliveTimeoutMs' | undefined {
    if (this.#isUsed || this.#busy) {
      this.#isUsed = false;
      this.#idleSince = now;
      return undefined;
    }
    const limit = this.#wasUsed ? 'keepAliveTimeoutMs' : 'headersTimeoutMs';
    return now - this.#idleSince < this.#options.limits[limit] ? undefined : limit;
  }

  writeHead(status: number, headers: string[]): void {
    let head = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}\r\n`;
    for (let at = 0; at < headers.length; at += 2)
      head += (headers[at] as string) + ': ' + (headers[at + 1] as string) + '\r\n';
    // Only an answer that ends the connection says something of it, and last of all.
    this.#ends = headers.at(-2) === 'Connection';
    this.#head = `${head}Date: ${httpDate()}\r\n${this.#ends ? '\r\n' : this.#keepAlive}`;
  }

  end(body: Buffer | string): void {
    const { socket } = this;
    if (socket.destroyed) return;
    const isTaken = this.#write(this.#hasBody ? body : '');
    if (this.#ends || (this.#halfClosed && this.#early === undefined)) return socket.destroySoon();
    if (isTaken && this.#early === undefined) this.#busy = false;
    else if (isTaken) process.nextTick(this.#goOn);
    else socket.once('drain', this.#goOn);
  }

  #write(body: Buffer | string): boolean {
    const { socket } = this;
    const head = this.#head;
    if (typeof body === 'string') {
      // In one encoding only where both come to the same: headers are Latin-1, JSON is UTF-8.
      if (Buffer.byteLength(body) === body.length) return socket.write(head + body, 'latin1');
      return this.#write(Buffer.from(body));
    }
    if (body.length > onePieceBytesMax) {
      socket.cork();
      socket.write(head, 'latin1');
      const isTaken = socket.write(body);
      socket.uncork();
      return isTaken;
    }
    const whole = Buffer.allocUnsafe(head.length + body.length);
    whole.write(head, 'latin1');
    whole.set(body, head.length);
    return socket.write(whole);
  }

  /** What is kept of `chunk` is copied: see `read-in-place.ts`. */
  readonly #onBytes = (chunk: Buffer): void => {
    // Only where Node's parser lets go of a socket.
    if (this.#isLeft) return void this.socket.emit('data', Buffer.from(chunk));
    this.#isUsed = true;
    this.#wasUsed = true;
    if (this.#busy) {
      this.#early = Buffer.concat(this.#early === undefined ? [chunk] : [this.#early, chunk]);
      this.socket.pause();
      return;
    }
    const request = this.#requests.read(chunk);
    if (request === undefined) return this.#leaveToNode(chunk);
    this.#busy = true;
    this.#hasBody = request.method !== 'HEAD';
    this.#options.serve(request, this);
  };

  readonly #goOn = (): void => {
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
    this.#isLeft = true;
    socket.off('data', this.#onBytes).off('end', this.#onEnd).off('error', ignore);
    // A socket that does not read in place may have buffered more, which Node's direct reads must not overtake.
    const received = [chunk];
    while (socket.readableLength > 0) received.push(socket.read() as Buffer);
    this.#options.leaveToNode();
    // Node's listener reads the socket below its stream from now on; what was taken from there already it takes as an event.
    socket.emit('data', Buffer.concat(received));
    if (this.#halfClosed) socket.emit('end');
  }
}

function ignore(): void {
  // 'close' follows, which is all that matters here.
}

let dateText = '';
let dateUntil = 0;

/** Written anew once a second. */
function httpDate(): string {
  const now = Date.now();
  if (now >= dateUntil) {
    dateUntil = now - (now % 1000) + 1000;
    dateText = new Date(now).toUTCString();
  }
  return dateText;
}
