/**
 * A minimal HTTP/1.1 client for the load generators. They share the CPU with the nodes, and `node:http` would take too
 * much of it. Response bodies must have a Content-Length, and are discarded.
 */
import { connect } from 'node:net';

const headEnd = Buffer.from('\r\n\r\n');
/** Headers are matched as Flotilla spells them, and in place. Decoding each response would be measurably slower. */
const lengthHeader = Buffer.from('\r\nContent-Length: ');
const zero = 0x30;
/** Shared by all connections, because each read is consumed synchronously. */
const readBuffer = Buffer.alloc(1 << 16);

export class ConnectionPool {
  #url;
  #lifo;
  #slots;
  /** Holds a slot once for each further request that its connection can take. */
  #free;
  #waiting = new Queue();
  #closed = false;

  /**
   * Opens `connections` to `url`, each with at most `depth` requests in flight. A lost connection is reopened on its
   * next use. Connections are used in rotation, so that none reaches the server's idle timeout; with `lifo`, the most
   * recently used one is preferred. `createEncoder` is called once per connection, and returns a function from a
   * request to its bytes, as a buffer or a list of chunks. By default, requests are buffers already.
   */
  constructor({ url, connections, depth = 1, lifo = false, createEncoder = () => (request) => request }) {
    this.#url = new URL(url);
    this.#lifo = lifo;
    this.#slots = Array.from({ length: connections }, () => {
      const slot = { encode: createEncoder(), connection: undefined };
      this.#connect(slot);
      return slot;
    });
    this.#free = Array.from({ length: depth }, () => this.#slots).flat();
  }

  /** Resolves once every connection attempt has succeeded or failed. */
  async ready() {
    await Promise.all(this.#slots.map(({ connection }) => connection.ready));
  }

  /**
   * Queues the request if all connections are busy. Calls `onResponse(status, location)` once. Status 0 means that the
   * connection was lost, and `location` is set for a redirect.
   */
  send(request, onResponse) {
    const slot = this.#lifo ? this.#free.pop() : this.#free.shift();
    if (slot === undefined) this.#waiting.push({ request, onResponse });
    else this.#sendOn(slot, request, onResponse);
  }

  /** Like `send`, but resolves to the status. */
  request(request) {
    return new Promise((resolve) => this.send(request, resolve));
  }

  /** Drops all unfinished requests without calling back. */
  close() {
    this.#closed = true;
    for (const { connection } of this.#slots) connection.destroy();
  }

  #sendOn(slot, request, onResponse) {
    if (this.#closed) return;
    if (slot.connection.isClosed) this.#connect(slot);
    slot.connection.send(slot.encode(request), onResponse);
  }

  #connect(slot) {
    slot.connection = new Connection(this.#url, (onResponse, status, location) => {
      if (this.#closed) return;
      const next = this.#waiting.shift();
      if (next === undefined) this.#free.push(slot);
      else this.#sendOn(slot, next.request, next.onResponse);
      onResponse(status, location);
    });
  }
}

export function isSuccess(status) {
  return status >= 200 && status < 300;
}

class Connection {
  ready;
  isClosed = false;
  #socket;
  #finish;
  #callbacks = [];
  /** The start of a response head whose end has not arrived. */
  #partialHead;
  /** The status of the response whose body is being skipped, or 0 between responses. */
  #status = 0;
  #location;
  #bodyBytesLeft = 0;

  /** Calls `finish(callback, status, location)` once for each `send`. */
  constructor({ hostname, port }, finish) {
    this.#finish = finish;
    const onread = { buffer: readBuffer, callback: (bytes) => this.#read(readBuffer, bytes) };
    this.#socket = connect({ host: hostname, port: Number(port), noDelay: true, onread });
    this.ready = new Promise((resolve) => this.#socket.once('connect', resolve).once('close', resolve));
    for (const event of ['end', 'error']) this.#socket.on(event, () => (this.isClosed = true));
    this.#socket.on('close', () => {
      this.isClosed = true;
      for (const callback of this.#callbacks.splice(0)) finish(callback, 0);
    });
  }

  send(bytes, callback) {
    this.#callbacks.push(callback);
    if (!Array.isArray(bytes)) return void this.#socket.write(bytes);
    // Pipelined requests of the same tick share one system call.
    this.#socket.cork();
    for (const chunk of bytes) this.#socket.write(chunk, 'latin1');
    process.nextTick(() => this.#socket.uncork());
  }

  destroy() {
    this.#socket.destroy();
  }

  /** Only the first `length` bytes of `data` are valid. */
  #read(data, length) {
    if (this.#partialHead !== undefined) {
      data = Buffer.concat([this.#partialHead, data.subarray(0, length)]);
      length = data.length;
      this.#partialHead = undefined;
    }
    for (let at = 0; at < length;) {
      if (this.#status === 0) {
        const end = data.indexOf(headEnd, at);
        if (end === -1 || end + headEnd.length > length) {
          this.#partialHead = Buffer.from(data.subarray(at, length));
          return;
        }
        this.#parseHead(data, at, end);
        at = end + headEnd.length;
      }
      const skipped = Math.min(this.#bodyBytesLeft, length - at);
      at += skipped;
      this.#bodyBytesLeft -= skipped;
      if (this.#bodyBytesLeft > 0) return;
      const status = this.#status;
      this.#status = 0;
      const callback = this.#callbacks.shift();
      if (callback !== undefined) this.#finish(callback, status, this.#location);
    }
  }

  #parseHead(data, start, end) {
    this.#status = numberAt(data, start + 'HTTP/1.1 '.length);
    const lengthAt = data.indexOf(lengthHeader, start);
    this.#bodyBytesLeft = lengthAt === -1 || lengthAt > end ? 0 : numberAt(data, lengthAt + lengthHeader.length);
    if (isSuccess(this.#status)) return void (this.#location = undefined);
    // Unless it is shutting down, a node closes a connection only after an error.
    const head = data.latin1Slice(start, end);
    if (head.includes('\r\nConnection: close')) this.isClosed = true;
    this.#location = this.#status === 307 ? /\r\nLocation: *(\S+)/i.exec(head)?.[1] : undefined;
  }
}

/** Reads a decimal number that ends with a space or a line break. */
function numberAt(data, start) {
  let number = 0;
  for (let at = start; data[at] >= zero; at += 1) number = number * 10 + data[at] - zero;
  return number;
}

/** A FIFO queue. With tens of thousands of items, `Array.shift` takes longer than a put, because it moves them all. */
class Queue {
  #items = [];
  #taken = 0;

  push(item) {
    this.#items.push(item);
  }

  shift() {
    if (this.#taken === this.#items.length) return undefined;
    const item = this.#items[this.#taken];
    this.#taken += 1;
    if (this.#taken * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#taken);
      this.#taken = 0;
    }
    return item;
  }
}
