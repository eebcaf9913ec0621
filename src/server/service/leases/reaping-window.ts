/**
 * Bounds the lease records that a node works on at once. A batch is a few kilobytes in the log, but takes hundreds of
 * lookups to apply. Without a bound, the batches of a mass expiry pile up until one turn outlasts the election timeout.
 */
import type { Clock } from '../../../base/clock.ts';

/** Two full batches. */
const recordsMax = 512;
/** A batch this small does not wait, so a lone lease is not delayed by a mass expiry. */
const lightRecordsMax = 16;
/**
 * A place lapses, because its batch may be waiting for an unavailable partition or a locked key. A busy cluster must
 * finish the windows of all its nodes within this time, or batches pile up again.
 */
const placeMsMax = 2000;

interface WaitingBatch {
  readonly records: number;
  readonly start: () => void;
}

export class ReapingWindow {
  readonly #clock: Pick<Clock, 'after'>;
  /** Oldest first. A leader hands out a record only once at a time, which bounds their number. */
  readonly #waiting: WaitingBatch[] = [];
  #records = 0;

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /** Runs the work on this many records once the window has space. */
  async run(records: number, work: () => Promise<void>): Promise<void> {
    if (records <= lightRecordsMax) return work();
    if (this.#records < recordsMax) this.#records += records;
    else await new Promise<void>((start) => this.#waiting.push({ records, start }));
    let held = records;
    const release = (): void => {
      this.#records -= held;
      held = 0;
      this.#startWaiting();
    };
    const cancel = this.#clock.after(placeMsMax, release);
    try {
      await work();
    } finally {
      cancel();
      release();
    }
  }

  #startWaiting(): void {
    while (this.#records < recordsMax) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      this.#records += next.records;
      next.start();
    }
  }
}
