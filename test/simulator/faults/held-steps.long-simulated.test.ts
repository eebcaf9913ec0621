/** Faults that aim meet every other part of the world, and find a bug that needs a waiting step. */
import { expect, test } from 'vitest';
import { simulate } from '../../tools/simulator/simulation.ts';
import { importWithBug } from '../../seeded/story.ts';
import { plain } from '../kept-seeds.ts';

const aimed = {
  ...plain,
  aim: { kindsShare: 1, everyMs: 2000, lostShare: 0.02 },
  nodes: 3,
  replicationFactor: 3,
  partitions: 2,
  leased: false,
  watched: false,
} as const;

test('steps are held on the real transport, with costs, low limits and a load, and the run replays', async () => {
  const swarm = {
    ...aimed,
    seconds: 10,
    sockets: true,
    timed: true,
    limits: { limits: { requestsMax: 8 } },
    load: { name: 'flood', callers: 'clients', burstScale: 1 / 64 },
  } as const;
  const { violation, happened, traceHash } = await simulate({ seed: 1, swarm });
  expect(violation).toBeUndefined();
  expect(Math.min(happened.heldSteps, happened.lostResponses, happened.heavyCalls)).toBeGreaterThan(5);
  expect((await simulate({ seed: 1, swarm })).traceHash).toBe(traceHash);
});

/** About one such seed in ten finds it, so this does not depend on one run staying as it is. */
test('random seeds find a page of a prefix delete that outlives its term', async () => {
  const patched = await importWithBug('page-outlives-term', () => import('../../tools/simulator/simulation.ts'));
  const swarm = { ...aimed, seconds: 15, clients: 1, faults: ['transfer'], faultEveryMs: 60_000 } as const;
  for (let seed = 1; seed <= 200; seed += 1) {
    const { violation } = await patched.simulate({ seed, swarm });
    if (violation === undefined) continue;
    expect((await simulate({ seed, swarm })).violation).toBeUndefined();
    // The bug can also show first as a wrong count, but some seed must show the lost key.
    if (/^key "prefix-.*" is not linearizable/.test(violation.message)) return;
  }
  expect.fail('no seed finds the bug');
});
