import { expect, test } from 'vitest';
import { simulate } from '../tools/simulator/simulation.ts';
import { keptSeeds } from './kept-seeds.ts';

test.each(keptSeeds)('seed $seed: $title', async ({ seed, swarm }) => {
  const { violation } = await simulate({ seed, swarm });
  expect(violation).toBeUndefined();
});
