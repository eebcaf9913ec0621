/** Simulations that follow the seed of the test run. */
import { expect, test } from 'vitest';
import { simulate } from '../tools/simulator/simulation.ts';
import { seededRandom } from '../seed.ts';

test.each(['--splits', '--no-splits'])('no invariant is violated with %s', async (flag) => {
  const seed = seededRandom(flag).whole(1, 2 ** 32);
  const { violation } = await simulate({ seed, swarm: { splits: flag === '--splits' } });
  expect(violation, `replay: npm run sim -- --seed ${seed} ${flag}`).toBeUndefined();
});

test('the cluster heals while a fault lasts', async () => {
  const seed = seededRandom('--liveness').whole(1, 2 ** 32);
  const { violation } = await simulate({ seed, swarm: { liveness: 'any' } });
  expect(violation, `replay: npm run sim -- --seed ${seed} --liveness`).toBeUndefined();
});

test('a run with a lasting fault replays exactly', async () => {
  const swarm = {
    liveness: 'freezing',
    nodes: 3,
    replicationFactor: 3,
    partitions: 1,
    clients: 1,
    seconds: 3,
  } as const;
  const { traceHash } = await simulate({ seed: 1, swarm });
  expect((await simulate({ seed: 1, swarm })).traceHash).toBe(traceHash);
});
