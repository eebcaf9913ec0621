/** Holds all of a disk's batches until the stall ends. */
import type { Fault } from '../fault.ts';

export const diskStall: Fault = {
  create: ({ world: { scheduler }, holdDisk }) => ({
    inject(target) {
      const endsAt = scheduler.now() + target.durationMs;
      holdDisk(target, () => ({ stallChance: 1, stallMs: endsAt - scheduler.now() }));
    },
  }),
};
