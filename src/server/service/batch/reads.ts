/**
 * Limits the reads that all batches of a node have in flight. The size of a value is unknown until it has been read,
 * so only their number can bound their memory. The sizes seen so far keep a batch from fetching values that it would
 * have to discard.
 */

/** Shared by all batches of a node. */
export interface BatchReadSlots {
  readonly max: number;
  used: number;
  /** The size of the last value that any batch read: the estimate for a batch that has read nothing yet. */
  lastValueBytes?: number;
}

/**
 * The reads of one batch. One read may always be in flight, as for a single get, and each further one needs a shared
 * slot. A batch therefore never waits for another, which may be stuck on a partition without a leader.
 */
export class ReadQueue {
  readonly #slots: BatchReadSlots;
  readonly #waiting: (() => void)[] = [];
  readonly #bytesMax: number;
  #inFlight = 0;
  #values = 0;
  #bytes = 0;

  /** `bytesMax` limits the total size of the values that the batch returns. */
  constructor(slots: BatchReadSlots, bytesMax = Infinity) {
    this.#slots = slots;
    this.#bytesMax = bytesMax;
  }

  get exceedsLimit(): boolean {
    return this.#bytes > this.#bytesMax;
  }

  /** Counts a completed read. An absent key has 0 bytes. */
  count(bytes: number): void {
    this.#values += 1;
    this.#bytes += bytes;
    this.#slots.lastValueBytes = bytes;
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
      const expectedBytes = this.#values > 0 ? this.#bytes / this.#values : (slots.lastValueBytes ?? 0);
      if (this.#bytes + this.#inFlight * expectedBytes > this.#bytesMax) return false;
      // All batches together stay within the same limit, or their responses would overflow a leader's send queue.
      if (slots.used * expectedBytes > this.#bytesMax) return false;
      slots.used += 1;
    }
    this.#inFlight += 1;
    return true;
  }
}
