/** One direction of a proxied connection. Copies bytes between two sockets, subject to the link's conditions. */
import type { Socket } from 'node:net';
import type { Links } from './links.ts';

/** Above this many buffered bytes the sender is paused, as by a full receive window. */
const waitingBytesMax = 1 << 20;

/** A thin link delivers a chunk in parts that take this long, as a real one does in packets. */
const partMs = 20;

interface Chunk {
  readonly bytes: Buffer;
  /** The earliest delivery time, in milliseconds. */
  readonly at: number;
}

export class Pipe {
  readonly #source: Socket;
  readonly #target: Socket;
  readonly #links: Links;
  readonly #route: readonly [string, string];
  readonly #isDropped: () => boolean;
  readonly #unsubscribe: () => void;
  #waiting: Chunk[] = [];
  #waitingBytes = 0;
  #freeAt = 0;
  #timer: NodeJS.Timeout | undefined;
  #sourceEnded = false;

  /** `route` is the sending and the receiving node. `isDropped` adds a loss that affects only this connection. */
  constructor(source: Socket, target: Socket, links: Links, route: readonly [string, string], isDropped = () => false) {
    this.#source = source;
    this.#target = target;
    this.#links = links;
    this.#route = route;
    this.#isDropped = isDropped;
    this.#unsubscribe = links.onChange(() => this.#pump());
    source.on('data', (bytes: Buffer) => this.push(bytes));
    source.on('end', () => {
      this.#sourceEnded = true;
      this.#pump();
    });
    target.on('drain', () => source.resume());
  }

  push(bytes: Buffer): void {
    const { delayMs } = this.#links.condition(...this.#route);
    this.#waiting.push({ bytes, at: performance.now() + delayMs });
    this.#waitingBytes += bytes.length;
    if (this.#waitingBytes > waitingBytesMax) this.#source.pause();
    this.#pump();
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#unsubscribe();
    this.#waiting = [];
  }

  #pump(): void {
    clearTimeout(this.#timer);
    const { lost: isLinkLost, bytesPerSecond } = this.#links.condition(...this.#route);
    const lost = isLinkLost || this.#isDropped();
    while (!lost) {
      const [next] = this.#waiting;
      if (next === undefined) break;
      const now = performance.now();
      const at = Math.max(next.at, this.#freeAt);
      if (at > now) {
        this.#timer = setTimeout(() => this.#pump(), Math.ceil(at - now));
        return;
      }
      const part = next.bytes.subarray(0, Math.ceil((bytesPerSecond * partMs) / 1000));
      if (part.length === next.bytes.length) this.#waiting.shift();
      else this.#waiting[0] = { ...next, bytes: next.bytes.subarray(part.length) };
      this.#waitingBytes -= part.length;
      this.#freeAt = now + (1000 * part.length) / bytesPerSecond;
      this.#pass(part);
    }
    if (this.#waitingBytes <= waitingBytesMax / 2) this.#source.resume();
    // A FIN is a packet too, so it is not delivered while packets are dropped.
    if (this.#sourceEnded && this.#waiting.length === 0 && !lost) this.#target.end();
  }

  #pass(bytes: Buffer): void {
    const corruption = this.#links.takeCorruption(...this.#route);
    if (corruption === 'flip') {
      const middle = bytes.length >> 1;
      bytes[middle] = (bytes[middle] ?? 0) ^ 1;
    }
    this.#target.write(corruption === 'cut' ? bytes.subarray(0, bytes.length >> 1) : bytes);
    if (corruption === 'cut') this.#target.end();
  }
}
