/**
 * A connection for puts that takes as little of the processor as it can. It has one put under way, and one request that it sends again and again:
 * only key and value are written into it anew. Of an answer no more is read than its status and where it ends.
 */
import { connect } from 'node:net';

const noise = Buffer.from(Array.from({ length: 1 << 20 }, () => Math.random() * 256));
const headEnd = Buffer.from('\r\n\r\n');
const lengthName = Buffer.from('\r\nContent-Length: ');
/** An answer to a put takes some 400 bytes. */
const answerBytesMax = 16_384;
const redialDelayMs = 50;
const zero = 0x30;

export const digits = 8;

/** Writes `number` with all its digits, the last of them before `end`. */
export function writeNumber(bytes, end, number) {
  for (let at = end - 1; at >= end - digits; at -= 1) {
    bytes[at] = zero + (number % 10);
    number = Math.floor(number / 10);
  }
}

export class PutConnection {
  /** Of the put that is under way, or was last. */
  number;
  dueAt;
  server;
  #url;
  #valueBytes;
  #request;
  #numberEnd;
  #valueAt;
  #socket;
  #isUnderWay = false;
  #isClosed = false;
  #answer;
  #received = 0;
  #free;
  #lost;
  #answered;

  /**
   * To `server.url`. Keys are `prefix` and a number. `free` is called when it is connected, anew after each time that it was lost; `lost` when that
   * happens while nothing is under way; `answered` with each put's status, 0 when the connection was lost, and for a redirect with where to.
   * With `method: 'GET'` it reads the keys instead.
   */
  constructor({ method = 'PUT', server, prefix, valueBytes, free, lost, answered }) {
    this.server = server;
    this.#url = new URL(server.url);
    this.#valueBytes = method === 'PUT' ? valueBytes : 0;
    this.#answer = Buffer.alloc(answerBytesMax + valueBytes - this.#valueBytes);
    this.#free = free;
    this.#lost = lost;
    this.#answered = answered;
    const start = `${method} /v1/kv/${prefix}${'0'.repeat(digits)}`;
    const length = method === 'PUT' ? `Content-Length: ${valueBytes}\r\n` : '';
    const head = `${start} HTTP/1.1\r\nHost: ${this.#url.host}\r\n${length}\r\n`;
    this.#numberEnd = start.length;
    this.#valueAt = head.length;
    this.#request = Buffer.concat([Buffer.from(head), Buffer.alloc(this.#valueBytes)]);
    this.#dial();
  }

  put(number, dueAt) {
    this.number = number;
    this.dueAt = dueAt;
    this.#isUnderWay = true;
    writeNumber(this.#request, this.#numberEnd, number);
    const from = Math.floor(Math.random() * (noise.length - this.#valueBytes));
    noise.copy(this.#request, this.#valueAt, from, from + this.#valueBytes);
    // The last answer says that all of the last request was sent: nobody reads these bytes any more.
    this.#socket.write(this.#request);
  }

  close() {
    this.#isClosed = true;
    this.#socket.destroy();
  }

  #dial() {
    const piece = Buffer.alloc(answerBytesMax);
    this.#received = 0;
    this.#socket = connect({
      host: this.#url.hostname,
      port: Number(this.#url.port),
      noDelay: true,
      onread: { buffer: piece, callback: (bytes) => this.#take(piece, bytes) },
    });
    this.#socket.on('connect', () => this.#free(this));
    this.#socket.on('error', () => undefined); // 'close' follows.
    this.#socket.on('close', () => {
      if (this.#isClosed) return;
      setTimeout(() => this.#isClosed || this.#dial(), redialDelayMs);
      if (this.#isUnderWay) this.#end(0);
      else this.#lost(this);
    });
  }

  #take(piece, bytes) {
    piece.copy(this.#answer, this.#received, 0, bytes);
    this.#received += bytes;
    const end = this.#answer.indexOf(headEnd);
    if (end === -1 || end + headEnd.length > this.#received) return true;
    const lengthAt = this.#answer.indexOf(lengthName) + lengthName.length;
    let length = 0;
    for (let at = lengthAt; this.#answer[at] >= zero; at += 1) length = length * 10 + this.#answer[at] - zero;
    if (this.#received < end + headEnd.length + length) return true;
    this.#received = 0;
    const status = (this.#answer[9] - zero) * 100 + (this.#answer[10] - zero) * 10 + this.#answer[11] - zero;
    const location = status === 307 ? /\r\nLocation: *(\S+)/i.exec(this.#answer.latin1Slice(0, end))?.[1] : undefined;
    this.#end(status, location);
    return true;
  }

  #end(status, location) {
    this.#isUnderWay = false;
    this.#answered(this, status, location);
  }
}
