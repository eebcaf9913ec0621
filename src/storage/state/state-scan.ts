import type { DatabaseRecord } from '../database.ts';

export class StateScan {
  readonly #chunks: AsyncIterator<readonly DatabaseRecord[]>;
  #chunk: readonly DatabaseRecord[] = [];
  #at = 0;

  constructor(chunks: AsyncIterable<readonly DatabaseRecord[]>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  /** Undefined at the end. */
  async peek(): Promise<DatabaseRecord | undefined> {
    while (this.#at === this.#chunk.length) {
      const next = await this.#chunks.next();
      if (next.done === true) return undefined;
      this.#chunk = next.value;
      this.#at = 0;
    }
    return this.#chunk[this.#at];
  }

  take(): void {
    this.#at += 1;
  }

  async close(): Promise<void> {
    this.#chunk = [];
    await this.#chunks.return?.();
  }
}
