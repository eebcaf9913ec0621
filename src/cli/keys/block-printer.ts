/**
 * Prints the lines of a listing in blocks, because a write for each line takes longer than reading the keys. A block also
 * ends with the turn of the event loop, so no line waits for the next page of a slow scan.
 */
import { setImmediate } from '../../base/real-timers.ts';

/** Resolves to false if the reader has gone. */
type PrintBlock = (block: string | Uint8Array) => Promise<boolean>;

/** In bytes, or in UTF-16 units for text. */
const blockLengthMax = 64 * 1024;

export class BlockPrinter {
  readonly #print: PrintBlock;
  readonly #lines: (string | Uint8Array)[] = [];
  /** The length of the lines that have been added since the last `flush`, whether printed or not. */
  #length = 0;
  #printed = Promise.resolve(true);
  #hasEnded = false;

  constructor(print: PrintBlock) {
    this.#print = print;
  }

  /** The caller must then await `flush`, so that a slow reader bounds the memory, and one that has gone ends the work. */
  get mustWait(): boolean {
    return this.#hasEnded || this.#length >= blockLengthMax;
  }

  add(line: string | Uint8Array): void {
    if (this.#lines.push(line) === 1) setImmediate(() => this.#printLines());
    this.#length += line.length;
  }

  /** Waits until all lines have been printed. Returns false if the reader has gone, and rejects after a failed write. */
  flush(): Promise<boolean> {
    this.#printLines();
    this.#length = 0;
    return this.#printed;
  }

  #printLines(): void {
    const lines = this.#lines.splice(0);
    if (lines.length === 0) return;
    const isText = lines.every((line) => typeof line === 'string');
    const block = isText ? lines.join('') : Buffer.concat(lines.map((line) => Buffer.from(line)));
    this.#printed = this.#printed.then((isOpen) => isOpen && this.#print(block));
    this.#printed.then(
      (isOpen) => (this.#hasEnded = !isOpen),
      () => (this.#hasEnded = true),
    );
  }
}
