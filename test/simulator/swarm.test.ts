/** What seeds select. A new parameter needs a stream of its own, so that it changes nothing else about a seed. */
import { expect, test } from 'vitest';
import { drawSwarm } from '../tools/simulator/draw-swarm.ts';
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

test('any two parts of the world are chosen both together and apart', () => {
  const swarms = Array.from({ length: 2000 }, (_, seed) => drawSwarm(seed));
  const parts = ['sockets', 'timed', 'aim', 'load', 'liveness', 'splits', 'zoned'] as const;
  const missing = parts.flatMap((one) =>
    parts.flatMap((other) => {
      const seen = new Set(swarms.filter((swarm) => swarm[one]).map((swarm) => Boolean(swarm[other])));
      return one === other || seen.size === 2 ? [] : [`${one} and ${other}`];
    }),
  );
  expect(missing).toEqual(['liveness and sockets']);
});

test.each(['liveness', 'neighbours'] as const)('a seed that chooses %s runs as it does with that flag', (part) => {
  const choosing = seeds.filter((seed) => drawSwarm(seed)[part] !== undefined);
  expect(choosing).not.toEqual([]);
  for (const seed of choosing) expect(drawSwarm(seed, { [part]: 'any' })).toEqual(drawSwarm(seed));
});

test('some seeds choose small disks, and run as they do on request', () => {
  const choosing = seeds.filter((seed) => drawSwarm(seed).smallDisks);
  expect(choosing.length).toBeGreaterThan(15);
  for (const seed of choosing) expect(drawSwarm(seed, { smallDisks: true })).toEqual(drawSwarm(seed));
  expect(seeds.filter((seed) => drawSwarm(seed, { isBasic: true }).smallDisks)).toEqual([]);
});
