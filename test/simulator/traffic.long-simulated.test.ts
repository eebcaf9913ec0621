/** Counts the traffic that grows with a cluster. `npm run bench -- traffic` shows all of it. */
import { expect, test } from 'vitest';
import { activities } from '../tools/simulator/traffic/activities.ts';
import { TrafficWorld } from '../tools/simulator/traffic/world.ts';

async function settledWorld(nodes: number): Promise<TrafficWorld> {
  const world = new TrafficWorld({ nodes, partitions: 4 * nodes });
  await world.start();
  await world.settle();
  return world;
}

test('a hundred clients that fetch the map together cost each peer one small report', async () => {
  const world = await settledWorld(9);
  const { admin } = world.leaderOf(Buffer.from('any'));
  const maps = Array.from({ length: 100 }, () => Promise.all([admin.clusterStatus(), admin.partitionStatus()]));
  const loads = (await world.measure(1)).flatMap(({ status }) => status ?? []);
  const [asked, ...peers] = loads.toSorted((one, other) => other.messages - one.messages);
  expect(peers.map(({ messages }) => messages)).toEqual(Array(8).fill(2));
  // As a list, the report on twelve replicas has 1,800 bytes.
  expect(asked?.bytes).toBeLessThan(8 * 800);
  for (const [, partitions] of await Promise.all(maps)) {
    expect(partitions.filter(({ leader }) => leader !== null)).toHaveLength(36);
  }
});

test('every activity of the benchmark runs, and its watches get their events', async () => {
  const world = await settledWorld(3);
  for (const activity of Object.values(activities)) await world.begin(activity);
  const kinds = (await world.measure(5)).flatMap((own) => Object.keys(own));
  expect(kinds).toEqual(expect.arrayContaining(['raft AppendEntries', 'status', 'auth.confirm']));
  expect(world.watchEvents).toBe(3 * 2 * 5);
});
