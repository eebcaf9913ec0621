/** Log entries are compacted once they are no longer needed, and never before their state is durable. */
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { World } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
/** Ten entries are retained, and older ones are compacted three at a time. */
const tiny = { logKeepEntries: 10, compactEntriesMin: 3 };

async function putMany(world: World, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) world.put('n1', `k${i}`, `v${i}`);
  await world.settle();
}

/** Longer than `stateFlushDelayMs`, so that applied state is durable, plus a heartbeat to tell the followers. */
const aWhile = 6;

describe('a log', () => {
  test('keeps its newest entries, on every member', async () => {
    const world = await World.start(undefined, tiny);
    await world.elect('n1');
    await putMany(world, 50);
    await world.ticks(aWhile);
    for (const { nodeId } of world.members) {
      const { firstIndex, lastIndex } = world.node(nodeId).status();
      expect(lastIndex).toBe(51);
      expect(firstIndex).toBe(42);
      expect(
        world
          .storage(nodeId)
          .log(1 as never)
          .term(41 as never),
      ).toBeDefined();
      expect(() =>
        world
          .storage(nodeId)
          .log(1 as never)
          .entries(41 as never, 51 as never, 1e6),
      ).toThrow();
    }
  });

  test('keeps entries that are applied only in memory, because a crash would lose them', async () => {
    const world = await World.start(undefined, tiny);
    await world.elect('n1');
    await putMany(world, 20);
    await world.ticks(aWhile);
    const durable = world.storage('n2').durableAppliedIndex(1 as never);
    world.stateStalled.add(n2);
    await putMany(world, 30);
    await world.ticks(aWhile);
    expect(world.node('n2').status().appliedIndex).toBe(51);
    expect(world.node('n2').status().firstIndex).toBeLessThanOrEqual(durable + 1);
    expect(world.node('n1').status().firstIndex).toBe(42);
    await world.kill('n2');
    world.stateStalled.clear();
    world.host(n2);
    await world.ticks(aWhile);
    expect(world.node('n2').machineState()).toEqual(world.node('n1').machineState());
    expect(world.snapshotsDue).toEqual([]);
  });

  test('is compacted in steps, not entry by entry, because each step is a write', async () => {
    const world = await World.start(undefined, tiny);
    await world.elect('n1');
    await putMany(world, 11);
    await world.ticks(aWhile);
    expect(world.node('n1').status()).toMatchObject({ firstIndex: 1, lastIndex: 12 });
    await putMany(world, 1);
    await world.ticks(aWhile);
    expect(world.node('n1').status()).toMatchObject({ firstIndex: 4, lastIndex: 13 });
  });

  test('is kept for a responsive follower that lags, up to a limit, after which it gets a snapshot', async () => {
    const world = await World.start(undefined, { ...tiny, logKeepBytes: 1000, logBytesMax: 4000 });
    await world.elect('n1');
    world.isLost = ({ to, message }) => to === n3 && message.type === 'AppendEntriesRequest';
    await putMany(world, 20);
    await world.ticks(aWhile);
    expect(world.node('n1').status()).toMatchObject({ firstIndex: 1, lastIndex: 21 });
    expect(world.node('n2').status().firstIndex).toBeGreaterThanOrEqual(12);
    expect(world.snapshotsDue).toEqual([]);
    await putMany(world, 100);
    // Spans several activity checks, each of which resets `recentlyActive`.
    for (let tick = 0; tick < 26; tick += 1) {
      await world.ticks(1);
      expect(world.node('n1').status().firstIndex).toBeLessThan(80);
    }
    expect(world.node('n1').status().firstIndex).toBeGreaterThan(40);
    world.isLost = () => false;
    await world.ticks(aWhile);
    expect(world.snapshotsDue).toEqual([{ partition: 1, from: 1, to: { replicaId: 3, nodeId: n3 }, term: 1 }]);
    expect(world.node('n3').status().commitIndex).toBe(121);
    // All followers have caught up.
    expect(world.node('n1').status().firstIndex).toBeGreaterThanOrEqual(111);
  });

  test('is not kept for an unresponsive follower', async () => {
    const world = await World.start(undefined, tiny);
    await world.elect('n1');
    world.cut.add(n3);
    await putMany(world, 50);
    // An election timeout, after which the leader notices, and the next one.
    await world.ticks(26);
    expect(world.node('n1').status()).toMatchObject({ role: 'leader', firstIndex: 42 });
  });

  test('that was compacted is recovered after a restart', async () => {
    const world = await World.start(undefined, tiny);
    await world.elect('n1');
    await putMany(world, 50);
    await world.ticks(aWhile);
    const before = world.members.map(({ nodeId }) => world.node(nodeId).machineState());
    for (const nodeId of [n1, n2, n3]) await world.kill(nodeId);
    for (const nodeId of [n1, n2, n3]) world.host(nodeId);
    expect(world.node('n1').status()).toMatchObject({ firstIndex: 42, lastIndex: 51 });
    await world.elect('n1');
    expect(world.node('n1').machineState().keys).toBe(before[0]?.keys);
    const get = world.get('n1', 'k7');
    await world.settle();
    expect(get.outcomes).toEqual([expect.objectContaining({ type: 'value' })]);
  });
});
