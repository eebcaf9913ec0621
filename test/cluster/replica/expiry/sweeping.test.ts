/**
 * Keys with a TTL and idempotency records expire by log time under any leader: never early, and never visible later.
 */
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { del, named, put } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const tickMs = 50;

async function ledByN1(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  return world;
}

/** The outcome of a linearizable read on `leader`. */
async function valueOf(world: World, leader: string, key: string): Promise<string | undefined> {
  const { outcomes } = world.get(leader, key);
  await world.settle();
  const [outcome] = outcomes;
  if (outcome?.type !== 'value') throw new Error(`no value: ${JSON.stringify(outcomes)}`);
  return outcome.record && Buffer.from(outcome.record.value).toString();
}

function keysOn(world: World, name: string): { keys: number; expiring: number } {
  const { keys, expiring } = world.node(name).machineState();
  return { keys, expiring };
}

async function otherLeader(world: World): Promise<NodeId> {
  world.cut.add(n1);
  await world.ticks(60);
  const leader = world.leaders.get(n2)?.nodeId;
  expect([n2, n3]).toContain(leader);
  return leader as NodeId;
}

describe('a key with a TTL', () => {
  test('exists until it expires, and is removed on all members soon after', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'one', { ttlMs: 1000 }));
    world.put('n1', 'b', 'two');
    await world.ticks(19);
    expect(await valueOf(world, 'n1', 'a')).toBe('one');
    await world.ticks(5);
    for (const name of [n1, n2, n3]) expect(keysOn(world, name)).toEqual({ keys: 1, expiring: 0 });
    expect(await valueOf(world, 'n1', 'a')).toBeUndefined();
    expect(await valueOf(world, 'n1', 'b')).toBe('two');
  });

  test('that replaced an expired key during a read is also removed before the read reports it absent', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'one', { ttlMs: 100 }));
    await world.settle();
    for (const name of [n1, n2, n3]) world.stalled.add(name);
    await world.advance(50);
    world.propose('n1', put('a', 'two', { ttlMs: 150 }));
    await world.settle();
    await world.advance(60);
    // The read sees the first value, which has expired. The second write precedes its removal in the log.
    const { outcomes } = world.get('n1', 'a');
    await world.settle();
    expect(outcomes).toEqual([]);
    await world.advance(200);
    world.stalled.clear();
    await world.settle();
    expect(outcomes).toMatchObject([{ type: 'value', record: undefined }]);
    // A leader with a slower clock cannot return it again.
    expect(keysOn(world, 'n1')).toEqual({ keys: 0, expiring: 0 });
  });

  test('is not returned once it has expired, even before a sweep', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'one', { ttlMs: 1000 }));
    await world.settle();
    await world.advance(1000);
    expect(keysOn(world, 'n1')).toEqual({ keys: 1, expiring: 1 });
    expect(await valueOf(world, 'n1', 'a')).toBeUndefined();
    // It was removed for the read, so a leader with a slower clock cannot return it again.
    expect(keysOn(world, 'n1').keys).toBe(0);
    await world.ticks(3);
    for (const name of [n2, n3]) expect(keysOn(world, name).keys).toBe(0);
  });

  test('keeps its TTL under the next leader', async () => {
    const world = await ledByN1();
    world.propose('n1', put('soon', 'one', { ttlMs: 1000 }));
    world.propose('n1', put('late', 'two', { ttlMs: 60_000 }));
    await world.settle();
    const before = world.now;
    const leader = await otherLeader(world);
    expect(world.now - before).toBeGreaterThan(1000);
    expect(await valueOf(world, leader, 'soon')).toBeUndefined();
    expect(await valueOf(world, leader, 'late')).toBe('two');
    await world.ticks((60_000 - (world.now - before)) / tickMs - 20);
    expect(await valueOf(world, leader, 'late')).toBe('two');
    await world.ticks(60);
    expect(await valueOf(world, leader, 'late')).toBeUndefined();
  });

  test('survives if it is put again while its removal is in flight', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'one', { ttlMs: 1000 }));
    await world.settle();
    world.stalled.add(n1).add(n2).add(n3);
    await world.advance(1000);
    // The renewal enters the log between the sweeper's scan and its proposal.
    world.propose('n1', put('a', 'renewed', { ttlMs: 10_000 }), { timeoutMs: 5000 });
    await world.ticks(3);
    world.stalled.clear();
    await world.ticks(10);
    expect(await valueOf(world, 'n1', 'a')).toBe('renewed');
  });

  test('becomes permanent after a put without a TTL, and is gone at once after a delete', async () => {
    const world = await ledByN1();
    for (const key of ['a', 'b']) world.propose('n1', put(key, 'one', { ttlMs: 1000 }));
    await world.settle();
    world.put('n1', 'a', 'plain');
    world.propose('n1', del('b'));
    await world.settle();
    expect(keysOn(world, 'n1')).toEqual({ keys: 1, expiring: 0 });
    await world.ticks(60);
    expect(await valueOf(world, 'n1', 'a')).toBe('plain');
  });
});

test('many keys that expire together are removed in batches, with writes in between', async () => {
  const world = await ledByN1({ sweepItemsUnhurried: 10 });
  for (let key = 0; key < 95; key += 1) world.propose('n1', put(`key ${key}`, 'v', { ttlMs: 500 }));
  await world.settle();
  await world.ticks(9);
  const left: number[] = [];
  for (let round = 0; round < 14; round += 1) {
    const write = world.put('n1', 'other', String(round));
    await world.ticks(1);
    expect(write.outcomes).toMatchObject([{ type: 'done' }]);
    left.push(keysOn(world, 'n1').expiring);
  }
  expect(left.at(-1)).toBe(0);
  const steps = left.map((now, round) => (left[round - 1] ?? 95) - now);
  expect(Math.max(...steps)).toBeLessThanOrEqual(10);
});

test('keys that became overdue while no replica ran are removed at the usual pace, unless more are added', async () => {
  const world = await ledByN1({ sweepItemsUnhurried: 10, sweepItemsMax: 50 });
  const add = (prefix: string, count: number): void => {
    for (let key = 0; key < count; key += 1) world.propose('n1', put(`${prefix} ${key}`, 'v', { ttlMs: 500 }));
  };
  add('old', 95);
  await world.settle();
  const { logClock } = world.node('n1');
  logClock.advanceTo(logClock.now() + 86_400_000);
  await world.ticks(3);
  const left = keysOn(world, 'n1').expiring;
  expect(left).toBeGreaterThanOrEqual(65);
  add('new', 20);
  await world.settle();
  await world.ticks(1);
  expect(keysOn(world, 'n1').expiring).toBe(left + 20 - 50);
});

test('a slow sweep is followed by a pause, except for keys that are long overdue', async () => {
  const world = await ledByN1({ sweepItemsUnhurried: 10, sweepItemsMax: 20, sweepPercent: 10, sweepLateMs: 4000 });
  for (let key = 0; key < 95; key += 1) world.propose('n1', put(`key ${key}`, 'v', { ttlMs: 500 }));
  await world.settle();
  await world.ticks(9);
  const left = (): number => keysOn(world, 'n1').expiring;
  world.stalled.add(n2).add(n3);
  await world.ticks(4);
  expect(left()).toBe(95);
  world.stalled.clear();
  await world.ticks(1);
  expect(left()).toBe(85);
  // The sweep took four ticks, so the pause is nine times that.
  await world.ticks(30);
  expect(left()).toBe(85);
  await world.ticks(8);
  expect(left()).toBeLessThan(85);
  world.stalled.add(n2).add(n3);
  await world.ticks(4000 / tickMs);
  world.stalled.clear();
  await world.ticks(1);
  expect(left()).toBeGreaterThan(40);
  await world.ticks(3);
  expect(left()).toBe(0);
});

test('a group without expired keys is quiesced between clock checkpoints', async () => {
  const world = await ledByN1({ quiesceTicks: 4 });
  world.propose('n1', put('a', 'one', { ttlMs: 60_000 }), { dedup: named('first') });
  await world.ticks(40);
  expect(world.node('n1').status().quiesced).toBe(true);
  let sent = 0;
  world.onSent = () => void (sent += 1);
  const { lastIndex } = world.node('n1').status();
  // Four periods of five seconds, each with a checkpoint after three.
  for (let checkpoints = 1; checkpoints <= 4; checkpoints += 1) {
    await world.ticks(59);
    expect(sent).toBe(0);
    await world.ticks(11);
    expect(world.node('n1').status()).toMatchObject({ quiesced: true, lastIndex: lastIndex + checkpoints });
    sent = 0;
    await world.ticks(30);
  }
  expect(sent).toBe(0);
  // It wakes by itself when the key expires.
  await world.ticks(900);
  expect(keysOn(world, 'n2')).toEqual({ keys: 0, expiring: 0 });
});
