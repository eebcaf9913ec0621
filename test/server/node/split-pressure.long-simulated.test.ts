/** Splits under heavy writes and on filling disks, on whole nodes. */
import { describe, expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { put } from '../../core/kv/partition.ts';
import { goodDisk } from './quality.ts';
import { context, moves, numbered, SplitWorld, stays } from './split-world.ts';
import type { NodesOptions } from './world.ts';

const keys = numbered('k/', 200);
const { diskFreeBytesMin: reserve, diskFreeBytesMargin: margin } = defaults.storage;

/** Its copy takes about three seconds. */
async function slowWorld(options?: NodesOptions): Promise<SplitWorld> {
  const settings = { placement: { moveBytesPerSecondMax: 5000 }, snapshots: { chunkBytes: 500 } };
  const world = await SplitWorld.start({ settings, ...options });
  await world.fill(keys);
  return world;
}

async function beginCopy(world: SplitWorld): Promise<void> {
  expect(await world.begin()).toBe('accepted');
  await world.nodes.until(() => world.stored(2).some((count) => count > 10));
}

const isDone = ({ nodes }: SplitWorld): boolean => nodes.world.splits!.unfinished({ isPruned: true }) === undefined;

describe('a split ends', () => {
  test('while sixteen callers overwrite large values, and fails none of them', async () => {
    const world = await SplitWorld.start({ nodes: 1 });
    world.nodes.usualDisk = { ...goodDisk, fsyncMsMin: 40, fsyncMsMax: 40 };
    const { kv } = world.client;
    const hot = numbered('hot/', 32);
    const value = 'v'.repeat(50_000);
    const outcomes = new Set<string>();
    const write = (operations: Operation[]) => kv.batch(operations, context, new RequestMemory(kv.memory));
    const call = async (caller: number): Promise<boolean> => {
      for (let round = 0; round < 60 && !isDone(world); round += 1) {
        const outcome = await write([put(hot[caller]!, value), put(hot[16 + caller]!, value)]);
        outcomes.add(JSON.stringify(outcome).includes('"detail"') ? JSON.stringify(outcome) : 'written');
      }
      return isDone(world);
    };
    await world.begin();
    const sawEnd = await world.client.done(Promise.all(Array.from({ length: 16 }, (_, caller) => call(caller))));
    expect(sawEnd).not.toContain(false);
    expect([...outcomes]).toEqual(['written']);
    expect((await world.count()).count).toBe(hot.length);
  });

  test.each(['a/', 'z/', `{${stays}}/`])('while an import under %s is faster than its rate', async (prefix) => {
    const world = await slowWorld({ nodes: 1 });
    let batches = 0;
    const add = () => world.fill(numbered(`${prefix}${String(batches++).padStart(4, '0')}/`, 40));
    await add();
    await world.begin();
    while (batches < 150 && !isDone(world)) {
      await add();
      await world.nodes.run(200);
    }
    expect(isDone(world)).toBe(true);
    expect(world.stored(1)[0]! + world.stored(2)[0]!).toBe(keys.length + 40 * batches);
  });
});

describe('when a disk fills during a split', () => {
  test('the copy is abandoned above the reserve, and a node that was down deletes it too', async () => {
    const world = await slowWorld();
    const { nodes } = world;
    await beginCopy(world);
    nodes.node('n3').kill();
    nodes.node('n2').disk.setFreeBytes(reserve + margin - 1);
    await nodes.until(() => world.stored(2).length === 0);
    expect(nodes.replica('n1').range()).toMatchObject({ children: [], abandoned: { child: 2, cause: 'disk' } });
    await world.write(put(moves, 'v'));
    await nodes.restart('n3');
    await nodes.until(() => world.stored(2).length === 0);
    expect(await world.scan('k/')).toEqual(keys);
  });

  test('the old copies are no longer kept for a node that is down', async () => {
    const world = await SplitWorld.start();
    await world.fill(keys);
    await world.splitWithoutPruning();
    expect(world.stored(1)).toEqual([200, 200]);
    world.nodes.node('n2').disk.setFreeBytes(reserve + margin - 1);
    await world.nodes.until(() => world.stored(1)[0]! + world.stored(2)[0]! === 200);
    expect(await world.scan()).toEqual(keys);
  });
});
