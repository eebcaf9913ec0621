/** A disk whose data exceeds memory: synchronous gets look slow, and prefetches finish late, out of order, or fail. */
import type { Random } from '../random.ts';
import { diskError } from './disk-database.ts';
import type { SimScheduler } from './scheduler.ts';
import type { World } from './world.ts';

export interface ColdReadsOptions {
  readonly random: Random;
  readonly scheduler: Pick<SimScheduler, 'maySettlePromises'>;
  /** Whether faults are being injected. Only then may a prefetch outlast an election or a request's deadline. */
  readonly isDisturbed: () => boolean;
}

const failChance = 0.1;
const lateChance = 0.03;

/** Returns a function that gives the prefetch options for one start of a node. */
export function coldReads({ random, scheduler, isDisturbed }: ColdReadsOptions): NonNullable<World['prefetch']> {
  return (clock, heldMs) => {
    // Virtual time does not pass during a get, so each reading of this clock adds to it.
    let blockedMs = 0;
    return {
      poolThreads: random.whole(4, 8),
      nowMs: () => clock.monotonicMs() + (blockedMs += random.between(0, 2)),
      get: () =>
        new Promise<void>((resolve, reject) => {
          const isLate = isDisturbed() && random.chance(lateChance);
          const delayMs = isLate ? random.magnitude(50, 3000) : random.magnitude(0.1, 20);
          clock.after(heldMs() + delayMs, () => {
            scheduler.maySettlePromises();
            if (random.chance(failChance)) reject(diskError('EIO', 'state: read failed'));
            else resolve();
          });
        }),
    };
  };
}
