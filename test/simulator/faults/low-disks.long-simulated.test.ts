/** Simulates disks that are low on space for a while. Rejected writes are not applied, and the cluster recovers. */
import { expect, test } from 'vitest';
import { simulate } from '../../tools/simulator/simulation.ts';
import { basic } from '../kept-seeds.ts';

test('some writes are rejected, none of them is ever read, and the cluster recovers', async () => {
  const swarm = { lowDiskEveryMs: 1500, seconds: 30, partitions: 4, clusterChangeEveryMs: 0 };
  const { happened, violation, history } = await simulate({ seed: 3, swarm: { ...basic, ...swarm, splits: false } });
  expect(violation?.message).toBeUndefined();
  expect(happened.lowDisks).toBeGreaterThan(10);
  expect(history.length).toBeGreaterThan(300);
});
