/**
 * Limits the reads that all batches of a node have in flight. The size of a value is unknown until it has been read,
 * so only their number can bound their memory.
 */

/** Shared by all batches of a node. */
export interface ReadSlots {
  readonly max: number;
  used: number;
}

/**
 * The reads of one batch. One read may always be in flight, as for a single get, and each further one needs a shared
 * slot. A batch therefore never waits for another, which may be stuck on a partition without a leader.
 */
export class ReadQueue {
  readonly #slots: ReadSlots;
  readonly #waiting: (() => void)[] = [];
  #inFlight = 0;

  constructor(slots: ReadSlots) {
    this.#slots = slots;
  }

  async run(read: () => Promise<void>): Promise<void> {
    if (!this.#maybeStart()) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      await read();
    } finally {
      this.#inFlight -= 1;
      if (this.#inFlight > 0) this.#slots.used -= 1;
      while (this.#waiting.length > 0 && this.#maybeStart()) this.#waiting.shift()?.();
    }
  }

  #maybeStart(): boolean {
    const slots = this.#slots;
    if (this.#inFlight > 0) {
      if (this.#inFlight >= slots.max || slots.used >= slots.max) return false;
      slots.used += 1;
    }
    this.#inFlight += 1;
    return true;
  }
}
