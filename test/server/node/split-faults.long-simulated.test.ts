/** A split ends on slow disks, and beside a replica that stays away. */
import { expect, test } from 'vitest';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { sleep } from '../../tools/simulator/workload/client.ts';
import { put } from '../../core/kv/partition.ts';
import { goodDisk } from './quality.ts';
import { moves, numbered, SplitWorld } from './split-world.ts';
import type { Nodes } from './world.ts';

const keys = numbered('k/', 20);
const [n1, n3] = ['n1', 'n3'] as NodeId[] as [NodeId, NodeId];

/** Several callers, so that a write is always in flight. */
function keepWriting({ nodes, client }: SplitWorld, everyMs: number): void {
  const write = async (caller: number): Promise<void> => {
    for (await sleep(nodes.world.scheduler, caller * everyMs); ; await sleep(nodes.world.scheduler, everyMs)) {
      await client.write(put(moves, 'v'), 60_000);
    }
  };
  for (let caller = 0; caller < 4; caller += 1) write(caller).catch(nodes.world.violated);
}

test.each([
  [1, 1000],
  [3, 3000],
])('a split on %i nodes ends under writes if a sync takes %i ms', async (count, syncMs) => {
  const world = await SplitWorld.start({ nodes: count });
  await world.fill(keys);
  world.nodes.usualDisk = { ...goodDisk, fsyncMsMin: syncMs, fsyncMsMax: syncMs };
  keepWriting(world, syncMs / 4);
  await world.begin(1, 60_000);
  await world.untilOpen(true, 100 * syncMs);
  expect(await world.scan('k/')).toEqual(keys);
});

test('the long pause on slow disks ends as soon as the child loses its leader', async () => {
  const world = await SplitWorld.start({ nodes: 1 });
  const { nodes } = world;
  nodes.usualDisk = { ...goodDisk, fsyncMsMin: 3000, fsyncMsMax: 3000 };
  const { writeHold } = nodes.replica('n1');
  const begin = writeHold.begin.bind(writeHold);
  let isPaused = false;
  writeHold.begin = (onHeld) => {
    const resume = begin(onHeld);
    isPaused = true;
    return () => {
      isPaused = false;
      resume?.();
    };
  };
  await world.begin(1, 60_000);
  expect(await nodes.untilEvent(() => isPaused, 120_000)).toBe(true);
  expect(await nodes.untilEvent(() => !isPaused, 2000)).toBe(false);
  nodes.node('n1').replica(2 as PartitionId)!.leader = () => undefined;
  expect(await nodes.untilEvent(() => !isPaused, 200)).toBe(true);
});

test.each<[string, (nodes: Nodes) => unknown]>([
  ['is down', (nodes) => nodes.node('n3').kill()],
  ['hears nothing from the leader', (nodes) => nodes.network.block(n1, n3, new Set())],
])('a split ends although a replica %s for good', async (_what, harm) => {
  const world = await SplitWorld.start();
  await world.fill(keys);
  await world.begin();
  harm(world.nodes);
  await world.untilOpen(true, 120_000);
  expect(await world.scan('k/')).toEqual(keys);
});
