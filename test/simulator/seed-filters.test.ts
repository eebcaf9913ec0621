/** `npm run mutants` would search forever for a seed that a changed swarm no longer produces. */
import { expect, test } from 'vitest';
import { drawSwarm } from '../tools/simulator/draw-swarm.ts';
import { simulatedBugs } from '../tools/simulator/mutants/mutants.ts';
import { suitsBug } from '../tools/simulator/mutants/seed-filters.ts';

test('some seed suits each bug', () => {
  let unsuited = simulatedBugs;
  for (let seed = 1; seed < 100_000 && unsuited.length > 0; seed += 1) {
    const swarm = drawSwarm(seed);
    unsuited = unsuited.filter((bug) => !suitsBug(bug, swarm));
  }
  expect(unsuited).toEqual([]);
});
