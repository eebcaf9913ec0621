/** The faults that meet splits take effect, and the final checks of splits pass after them. */
import { expect, test } from 'vitest';
import { simulate } from '../../tools/simulator/simulation.ts';
import type { Swarm } from '../../tools/simulator/swarm.ts';
import { plain, plainSplits } from '../kept-seeds.ts';

const small = { partitions: 1, seconds: 10, splitEveryMs: 300, faults: ['transfer'] } as const;

async function countersOf(swarm: Partial<Swarm>) {
  const { violation, happened } = await simulate({ seed: 5, swarm: { ...plain, ...plainSplits, ...small, ...swarm } });
  expect(violation).toBeUndefined();
  return happened;
}

test('cancels both win and lose their race with a split', async () => {
  const { cancelledSplits, lateCancels } = await countersOf({ cancelsSplits: true });
  expect(cancelledSplits).toBeGreaterThan(0);
  expect(lateCancels).toBeGreaterThan(0);
});

test('disks fill during splits', async () => {
  const { lowDisks, yieldedSplits } = await countersOf({ fillsSplitDisks: true });
  expect(lowDisks).toBeGreaterThan(0);
  expect(yieldedSplits).toBeGreaterThan(0);
});
