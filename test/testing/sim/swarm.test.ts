/** What seeds select. A new parameter needs a stream of its own, so that it changes nothing else about a seed. */
import { expect, test } from 'vitest';
import { drawSwarm } from '../../../src/testing/sim/swarm.ts';
import { keptSeeds } from './kept-seeds.ts';

const seeds = Array.from({ length: 400 }, (_, index) => index + 1);

test('about a quarter of the seeds split partitions, exactly as they do on request', () => {
  const splitting = seeds.filter((seed) => drawSwarm(seed).splitEveryMs > 0);
  expect(splitting.length / seeds.length).toBeCloseTo(0.25, 1);
  for (const seed of seeds) expect(drawSwarm(seed)).toEqual(drawSwarm(seed, { splits: splitting.includes(seed) }));
});

test('no seed splits partitions once splits are switched off', () => {
  expect(seeds.filter((seed) => drawSwarm(seed, { splits: false }).splitEveryMs > 0)).toEqual([]);
});

test.each(keptSeeds)('seed $seed still selects the run that found a bug', ({ seed, swarm }) => {
  // The last digits of a power differ between versions of V8.
  const rounded = (_name: string, value: unknown) => (typeof value === 'number' ? Number(value.toFixed(4)) : value);
  expect(JSON.parse(JSON.stringify(drawSwarm(seed, swarm), rounded))).toMatchSnapshot();
});
