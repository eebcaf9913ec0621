/** Delays half of a disk's batches. */
import type { Fault } from '../fault.ts';

export const slowDisk: Fault = {
  create: ({ random, holdDisk }) => ({
    inject(target) {
      const slowMs = random.magnitude(20, 500);
      holdDisk(target, () => ({ slowChance: 0.5, slowMs }));
    },
  }),
};
