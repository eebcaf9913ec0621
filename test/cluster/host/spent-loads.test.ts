import { expect, test, vi } from 'vitest';
import { neverLoaded, neverSplit } from '../../../src/core/kv/range-record.ts';
import { SpentLoads } from '../../../src/cluster/host/spent-loads.ts';
import { put } from '../../core/kv/partition.ts';
import { machineState, p1, p2 } from '../../storage/building.ts';
import { allKeys, moves, numbered, SplitWorld, stays } from '../../server/node/split-world.ts';

const settings = { raft: { logKeepEntries: 10_000, logKeepBytes: 1 << 20, logBytesMax: 1 << 20 } };

async function filled(): Promise<SplitWorld> {
  const world = await SplitWorld.start({ settings });
  await world.batch(numbered('key', 100).map((key) => put(key, 'x'.repeat(1000))));
  return world;
}

test('every replica of a child drops its loads, and a watch from before the split still resumes', async () => {
  const world = await filled();
  const before = await world.watch(allKeys);
  await world.write(put(stays, 'before'));
  await world.nodes.run(1000);
  const from = before.cursor;
  await world.split();
  await world.write(put(moves, 'after'));
  await world.nodes.run(30_000);
  for (const node of world.nodes.all) {
    expect(node.replica(p2)!.status().firstIndex).toBe(node.replica(p1)!.range().children[0]!.start.index + 1);
  }
  const resumed = await world.watch(allKeys, { from });
  await world.nodes.run(1000);
  expect(resumed.events).toEqual([`put ${moves}=after`]);
});

test('the leader keeps the loads for a follower that is away', async () => {
  const world = await filled();
  await world.splitWithoutPruning();
  await world.nodes.run(30_000);
  const leader = world.nodes.all
    .slice(0, -1)
    .map((node) => node.replica(p2)!)
    .find(({ leads }) => leads);
  expect(leader?.logBytes).toBeGreaterThan(30_000);
});

test.each([
  ['an emptied child drops its log', neverLoaded, 0, [[{ index: 9 }]]],
  ['a child that is being filled keeps its log', neverLoaded, 1, []],
  ['an empty partition that serves keeps its log', neverSplit, 0, []],
])('%s', (_, range, keys, calls) => {
  const discardLog = vi.fn<() => void>();
  const replica = { partition: p2, range: () => range, machineState: () => ({ ...machineState(9), keys }), discardLog };
  const loads = new SpentLoads(() => [replica]);
  for (let tick = 0; tick < 200; tick += 1) loads.tick();
  expect(discardLog.mock.calls).toEqual(calls);
});
