import type { MachineState } from '../../core/kv/types.ts';

type StateSize = Pick<MachineState, 'keys' | 'bytes'>;

/** About what a table stores for a record besides its key and value. */
const bytesPerKey = 32;
const lostBytesMin = 2 * 1024 * 1024;
const lostShareMin = 1 / 16;

/**
 * Notices that a partition has become smaller. Deletes that are balanced by puts, as in a queue or a cache, do not
 * count: those puts cause the compactions that free the space.
 */
export class Shrinkage {
  /** The largest size since the last report. */
  #peakBytes = 0;

  constructor(size: StateSize) {
    this.hasShrunk(size);
  }

  /** Takes the newest size. Returns true once for each loss that is worth reclaiming. */
  hasShrunk({ keys, bytes }: StateSize): boolean {
    const storedBytes = bytes + keys * bytesPerKey;
    const hasShrunk = this.#peakBytes - storedBytes >= Math.max(lostBytesMin, lostShareMin * this.#peakBytes);
    if (hasShrunk || storedBytes > this.#peakBytes) this.#peakBytes = storedBytes;
    return hasShrunk;
  }
}
