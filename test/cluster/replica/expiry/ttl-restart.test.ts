/** A restart of every replica extends a TTL by at most the downtime plus one clock checkpoint interval. */
import { expect, test } from 'vitest';
import { named, put } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

const tickMs = 50;
/** The documented bound. */
const checkpointMs = 5000;

async function started(): Promise<World> {
  const world = await World.start();
  await world.elect('n1');
  return world;
}

async function restartAll(world: World, downMs: number): Promise<void> {
  for (const { nodeId } of world.members) await world.kill(nodeId);
  await world.advance(downMs);
  for (const { nodeId } of world.members) world.host(nodeId);
  await world.elect('n1');
}

test.each([
  { idleMs: 17_000, downMs: 6000, restarts: 1 },
  { idleMs: 14_950, downMs: 0, restarts: 1 },
  { idleMs: 15_000, downMs: 0, restarts: 1 },
  { idleMs: 8000, downMs: 1000, restarts: 2 },
])('a key expires neither early nor much later after full restarts: %o', async ({ idleMs, downMs, restarts }) => {
  const ttlMs = 20_000;
  const world = await started();
  const writtenAt = world.now;
  world.propose('n1', put('a', 'one', { ttlMs }));
  await world.settle();
  for (let count = 0; count < restarts; count += 1) {
    await world.ticks(idleMs / tickMs);
    await restartAll(world, downMs);
  }
  while (world.node('n1').machineState().keys > 0 && world.now < 5 * ttlMs) await world.ticks(1);
  expect(world.now - writtenAt).toBeGreaterThanOrEqual(ttlMs);
  expect(world.now - writtenAt).toBeLessThanOrEqual(ttlMs + restarts * (downMs + checkpointMs));
});

test('a partition that receives writes needs no checkpoints', async () => {
  const world = await started();
  const before = world.node('n1').status().lastIndex;
  for (let count = 0; count < 5; count += 1) {
    world.propose('n1', put('a', 'one', { ttlMs: 60_000 }));
    await world.ticks(checkpointMs / tickMs - 2);
  }
  expect(world.node('n1').status().lastIndex - before).toBe(5);
});

test('an idle partition stays quiesced once its last TTL has expired, even with idempotency records', async () => {
  const world = await started();
  world.propose('n1', put('plain', 'one'), { dedup: named('first') });
  world.propose('n1', put('brief', 'two', { ttlMs: 1000 }));
  await world.ticks(60);
  expect(world.node('n1').machineState()).toMatchObject({ keys: 1, remembered: 1 });
  let sent = 0;
  world.onSent = () => void (sent += 1);
  await world.ticks((4 * checkpointMs) / tickMs);
  expect(sent).toBe(0);
});
