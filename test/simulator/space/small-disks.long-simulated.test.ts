/** Runs on small disks. The stories in `test/seeded/space.ts` have the calm rounds with a loss, drain, join or wipe. */
import { expect, test } from 'vitest';
import { simulate } from '../../tools/simulator/simulation.ts';
import { calmRound } from './calm-round.ts';

test('a raised factor waits for space, and is reached once there is some', async () => {
  const { violation, happened } = await simulate({
    seed: 1,
    swarm: { ...calmRound({ events: ['factor'] }), nodes: 5 },
  });
  expect(violation?.message).toBeUndefined();
  expect(happened.blockedChanges).toBe(1);
});

test('no snapshot uses a reserve under faults and changes of the cluster', async () => {
  const faults = { seconds: 15, reserve: 2, clusterChangeEveryMs: 1500, emptyEveryMs: 8000 };
  const swarm = { ...calmRound({ resizeEveryMs: 1000, rounds: 0 }), ...faults };
  const { violation, happened } = await simulate({ seed: 1, swarm });
  expect(violation?.message).toBeUndefined();
  expect(happened.lowDisks).toBeGreaterThan(10);
  expect(happened.installs).toBeGreaterThan(0);
});
