/** A replica is catching up while it lacks old commits that its leader has named, and at no other time. */
import { describe, expect, test } from 'vitest';
import { CommitLag } from '../../../../src/cluster/replica/read/commit-lag.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { World } from '../world.ts';

const n3 = 'n3' as NodeId;
/** Three seconds. */
const longTicks = 60;

async function ledByN1(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  world.put('n1', 'a', 'one');
  await world.ticks(10);
  return world;
}

async function write(world: World, ticks: number): Promise<void> {
  for (let tick = 0; tick < ticks; tick += 1) {
    world.put('n1', 'a', `${tick}`);
    await world.ticks(1);
  }
}

const catchingUp = (world: World): string[] => ['n1', 'n2', 'n3'].filter((name) => world.node(name).isCatchingUp);

describe('a replica is catching up', () => {
  test('after an outage, until it has replayed the log', async () => {
    const world = await ledByN1();
    world.cut.add(n3);
    await write(world, longTicks);
    world.cut.clear();
    world.isLost = ({ to, message }) => to === n3 && message.type === 'AppendEntriesRequest';
    await world.ticks(4);
    expect(catchingUp(world)).toEqual(['n3']);
    world.isLost = () => false;
    await world.ticks(10);
    expect(catchingUp(world)).toEqual([]);
  });

  test('while it waits for a snapshot', async () => {
    const world = await ledByN1({ logKeepEntries: 2, compactEntriesMin: 2 });
    world.cut.add(n3);
    await write(world, longTicks);
    expect(world.node('n1').status().firstIndex).toBeGreaterThan(world.node('n3').status().lastIndex + 1);
    const seen = new Set<string>();
    world.onRequest = () => void seen.add(catchingUp(world).join());
    world.cut.clear();
    await world.ticks(20);
    expect(seen).toContain('n3');
    expect(catchingUp(world)).toEqual([]);
  });

  test('from its start until it has heard a leader, however recent its state is', async () => {
    const world = await ledByN1();
    await world.kill('n3');
    world.cut.add(n3);
    world.host(n3);
    await world.ticks(2);
    expect(catchingUp(world)).toEqual(['n3']);
    world.cut.clear();
    await world.ticks(10);
    expect(catchingUp(world)).toEqual([]);
  });
});

describe('a replica is not catching up', () => {
  test('while entries replace heartbeats, or when it is cut off just after it has learned of a commit', async () => {
    const world = await ledByN1();
    await write(world, longTicks);
    world.isLost = ({ to, message }) => to === n3 && message.type === 'AppendEntriesRequest';
    await write(world, 10);
    expect(catchingUp(world)).toEqual([]);
    world.cut.add(n3);
    await write(world, longTicks);
    expect(catchingUp(world)).toEqual([]);
  });

  test('when a write wakes its group', async () => {
    const world = await ledByN1({ quiesceTicks: 4 });
    await world.ticks(longTicks);
    expect(world.node('n3').isQuiesced).toBe(true);
    const seen = new Set<string>();
    world.onSent = () => void seen.add(catchingUp(world).join());
    await write(world, 10);
    expect([...seen]).toEqual(['']);
  });

  test('when it has lost its leadership', async () => {
    const world = await ledByN1({ quiesceTicks: 0 });
    world.cut.add('n1' as NodeId);
    await world.ticks(longTicks);
    expect([world.node('n1').leads, world.node('n1').isCatchingUp]).toEqual([false, false]);
  });
});

describe('the lag', () => {
  function startedLag(): { readonly lag: CommitLag; readonly at: { ms: number; appliedIndex: number } } {
    const at = { ms: 0, appliedIndex: 10 };
    const lag = new CommitLag({ appliedIndex: () => at.appliedIndex, clock: { monotonicMs: () => at.ms } });
    lag.heard(1, 10);
    return { lag, at };
  }

  test.each([
    [900, false],
    [2100, true],
  ])('of a follower that stays %i ms behind a busy leader counts: %s', (lagMs, expected) => {
    const { lag, at } = startedLag();
    const seen = new Set<boolean>();
    for (at.ms = 100; at.ms < 20_000; at.ms += 100) {
      at.appliedIndex = 10 + Math.max(0, at.ms - lagMs);
      lag.heard(1, 10 + at.ms);
      if (at.ms > lagMs) seen.add(lag.isCatchingUp);
    }
    expect([...seen]).toEqual([expected]);
  });

  test('does not end with a heartbeat whose index is old', () => {
    const { lag, at } = startedLag();
    at.ms = 60_000;
    lag.heard(1, 10, 60_000);
    lag.heard(1, 500);
    expect(lag.isCatchingUp).toBe(true);
  });

  test('forgets an index that only a deposed leader has named', () => {
    const { lag, at } = startedLag();
    lag.heard(1, 20);
    at.ms = 60_000;
    lag.heard(2, 10);
    lag.heard(1, 20);
    at.ms = 120_000;
    lag.heard(2, 10);
    expect(lag.isCatchingUp).toBe(false);
  });
});
