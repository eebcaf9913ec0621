/** A split ends while small commands add much to its copy. Small frames let small values fill its loads. */
import { expect, test } from 'vitest';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { sleep } from '../../tools/simulator/workload/client.ts';
import { heavyFrameBytes } from '../../tools/simulator/workload/heavy-writers.ts';
import { put, touch } from '../../core/kv/partition.ts';
import { goodDisk } from './quality.ts';
import { context, numbered, SplitWorld } from './split-world.ts';

const callers = 16;
const keys = numbered('k', 400);

test.each([
  [25, 40],
  [100, 150],
])(
  'a split ends while callers touch large values in batches of %i, and an fsync takes %i ms',
  async (size, fsyncMs) => {
    const world = await SplitWorld.start({ nodes: 1, settings: { transport: { frameBytesMax: heavyFrameBytes } } });
    const { nodes, client } = world;
    for (const key of keys) await world.write(put(key, 'v'.repeat(heavyFrameBytes / 10)));
    nodes.usualDisk = { ...goodDisk, fsyncMsMin: fsyncMs, fsyncMsMax: fsyncMs };
    await world.begin();
    const isSplit = (): boolean => nodes.world.splits!.count > 0;
    const keepTouching = async (caller: number): Promise<void> => {
      const first = (caller * size) % keys.length;
      const touches = keys.slice(first, first + size).map((key) => touch(key, 3_600_000));
      while (!isSplit()) {
        await sleep(nodes.world.scheduler, 1 + caller);
        await client.kv.batch(touches, context, new RequestMemory(client.kv.memory));
      }
    };
    for (let caller = 0; caller < callers; caller += 1) keepTouching(caller).catch(nodes.world.violated);
    expect(await nodes.untilEvent(isSplit, 100 * fsyncMs)).toBe(true);
  },
);
