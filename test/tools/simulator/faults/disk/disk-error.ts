/** Fails some of a disk's batches with an I/O error. */
import type { Fault } from '../fault.ts';

export const diskError: Fault = {
  create: ({ holdDisk }) => ({
    inject(target) {
      holdDisk(target, () => ({ failChance: 0.3 }));
    },
  }),
};
