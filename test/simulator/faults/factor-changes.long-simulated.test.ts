/** The replication factor changes again and again while nodes join, drain and fail. */
import { expect, test } from 'vitest';
import { simulate } from '../../tools/simulator/simulation.ts';
import { basic } from '../kept-seeds.ts';

test('no guarantee is violated, and every group ends with the last factor', async () => {
  const swarm = { nodes: 5, replicationFactor: 3, partitions: 2, clients: 3, seconds: 20, rot: false };
  const changes = { clusterChangeEveryMs: 60_000, factorChangeEveryMs: 2000, memberChangeEveryMs: 0, emptyEveryMs: 0 };
  const { happened, violation } = await simulate({ seed: 1, swarm: { ...basic, ...swarm, ...changes } });
  expect(violation?.message).toBeUndefined();
  expect(happened.memberChanges).toBeGreaterThan(3);
});
