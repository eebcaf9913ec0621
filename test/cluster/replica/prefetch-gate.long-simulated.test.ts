/** Requests that wait for a prefetch. `test/seeded/reads.ts` has the get that reaches a deposed leader. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { writeSlotsMax } from '../../../src/cluster/replica/prefetch-gate.ts';
import { KeyLockQueue } from '../../../src/cluster/replica/write/lock-queue.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { GroupValues } from '../../../src/storage/state/group-values.ts';
import { activeMs, queuedKeysMax } from '../../../src/storage/state/prefetcher.ts';
import { smallCacheConfig } from '../../tools/simulator/memory-storage.ts';
import { batch, del, get, increment, put, transaction } from '../../core/kv/partition.ts';
import { ColdDisk } from '../../storage/cold-disk.ts';
import { coldWorld, seen } from './cold-world.ts';
import { World, type Asked } from './world.ts';

const partition = 1 as PartitionId;
const share = (...then: Operation[]) => transaction(...then) as TransactionCommand;
const id = { home: 2 as PartitionId, revision: 7 };
const prepare = (...then: Operation[]): Command => {
  const limits = { timeoutMs: 5000, readBytesMax: 1000, waits: true, failsEarly: false, request: undefined };
  return { type: 'two_phase', step: 'prepare', id, ...limits, share: share(...then) };
};
const stored = (world: World, key: string, node = 'n1'): string =>
  Buffer.from(world.storage(node).state(partition).get(Buffer.from(key))?.value ?? '-').toString();
const revisionOf = ({ outcomes: [one] }: Asked): number =>
  one?.type === 'done' && 'revision' in one.result ? one.result.revision : NaN;

/** Commits a write of `a` while a get still waits for its prefetch. A key that was just read needs none. */
async function commitPast(world: World, disk: ColdDisk, command: Command): Promise<Asked> {
  stored(world, 'a');
  const asked = world.propose('n1', command);
  await world.settle();
  expect([seen(asked), disk.started]).toEqual([['done'], ['a']]);
  return asked;
}

describe('a get', () => {
  it.each([undefined, new Error('EIO')])('reads the key itself after its prefetch: %s', async (error) => {
    const { world, disk } = await coldWorld();
    const read = world.get('n1', 'a');
    await world.settle();
    expect([seen(read), world.node('n1').queues().reads]).toEqual([[], 1]);
    await commitPast(world, disk, put('a', 'new'));
    await disk.finish('a', error);
    await world.settle();
    expect(seen(read)).toEqual(['new']);
  });

  it('waits for a lock that was taken during its prefetch', async () => {
    const { world, disk } = await coldWorld();
    const read = world.get('n1', 'a');
    const revision = revisionOf(await commitPast(world, disk, prepare(put('a', 'new'))));
    await disk.finish('a');
    await world.settle();
    expect(seen(read)).toEqual([]);
    world.propose('n1', { type: 'two_phase', step: 'finish', id, revision, branch: 'then' });
    await world.settle();
    expect(seen(read)).toEqual(['new']);
  });

  it('misses a key that expired during its prefetch', async () => {
    const { world, disk } = await coldWorld();
    const read = world.get('n1', 'a');
    await commitPast(world, disk, put('a', 'brief', { ttlMs: 100 }));
    await world.advance(200);
    await disk.finish('a');
    await world.settle();
    expect(seen(read)).toEqual(['-']);
  });

  it('ends once at its deadline', async () => {
    const { world, disk } = await coldWorld();
    const read = world.get('n1', 'a', 100);
    await world.ticks(2);
    expect(seen(read)).toEqual(['not_leader']);
    await disk.finish('a');
    await world.settle();
    expect(seen(read)).toEqual(['not_leader']);
  });

  it('of a cached key passes a full queue, which refuses the get of a cold one', async () => {
    const disk = new ColdDisk();
    const world = await World.start(['n1'], {}, {}, () => ({ config: smallCacheConfig, prefetch: disk }));
    await world.elect('n1');
    for (const key of ['cached', 'cold', 'slow-1', 'slow-2', 'slow-3']) world.put('n1', key, 'value');
    await world.ticks(20);
    stored(world, 'cached');
    disk.slowDown(world.storage('n1'), partition);
    for (let count = 0; count < queuedKeysMax + 6; count += 1) world.get('n1', 'cold');
    const asked = [...['cached', 'absent', 'cold'].map((key) => world.get('n1', key)), world.put('n1', 'new', '')];
    await world.settle();
    expect(asked.flatMap(seen)).toEqual(['value', '-', 'overloaded', 'done']);
  });
});

it('a write prefetches a key with a cached header only if it reads the value', async () => {
  const disk = new ColdDisk();
  const world = await World.start(['n1'], {}, {}, () => ({ prefetch: disk }));
  await world.elect('n1');
  for (const key of ['a', 'b', 'c', 'd', 'slow-1', 'slow-2', 'slow-3']) world.put('n1', key, '1');
  await world.ticks(20);
  disk.slowDown(world.storage('n1'), partition);
  world.propose('n1', batch(put('a', '2'), del('b'), increment('c'), get('d')));
  expect(disk.started).toEqual(['c', 'd']);
});

describe('a write', () => {
  it.each<[string, Command]>([
    ['put', put('a', 'new')],
    ['batch', batch(put('a', 'new'))],
    ['transaction', transaction(put('a', 'new'))],
    ['prepare', prepare(put('a', 'new'))],
  ])('is proposed after its prefetch: %s', async (_, command) => {
    const { world, disk } = await coldWorld();
    const write = world.propose('n1', command);
    await world.settle();
    expect(seen(write)).toEqual([]);
    await disk.finish('a');
    await world.settle();
    expect(seen(write)).toEqual(['done']);
  });

  it('never overtakes an earlier one, unless it names no key', async () => {
    const { world, disk } = await coldWorld();
    const first = world.propose('n1', batch(put('a', 'first'), put('b', 'first')));
    stored(world, 'b');
    const second = world.put('n1', 'b', 'second');
    const abort = world.propose('n1', { type: 'two_phase', step: 'abort', id });
    await disk.finish('b');
    await world.settle();
    expect([first, second, abort].map(seen)).toEqual([[], [], ['done']]);
    await disk.finish('a');
    await world.settle();
    expect(stored(world, 'b')).toBe('second');
  });

  it('does not overtake a held one after prefetching has stopped', async () => {
    const { world, disk } = await coldWorld();
    world.put('n1', 'a', 'first');
    disk.now += activeMs;
    stored(world, 'b');
    expect(world.storage('n1').prefetcher.isActive).toBe(false);
    world.put('n1', 'a', 'second');
    await world.settle();
    await disk.finish('a');
    await world.settle();
    expect(stored(world, 'a')).toBe('second');
  });

  it('frees its share of the limit when it leaves, while others are still held', async () => {
    const { world, disk } = await coldWorld();
    for (let count = 1; count < writeSlotsMax; count += 1) world.put('n1', 'a', 'new', 1000);
    const held = [world.put('n1', 'b', 'new', 10_000)];
    await world.advance(500);
    held.push(world.put('n1', 'b', 'newer'));
    await world.settle();
    expect([held.flatMap(seen), disk.started.length > 0]).toEqual([[], true]);
  });

  it('reports a corrupt record that it meets when it leaves', async () => {
    const { world } = await coldWorld();
    world.put('n1', 'a', 'new');
    const failing = vi.spyOn(KeyLockQueue.prototype, 'write').mockImplementation(() => {
      throw new Error('corrupt');
    });
    onTestFinished(() => failing.mockRestore());
    await expect(world.advance(500)).rejects.toThrow('corrupt');
  });

  it('stops waiting after half of its time, and takes earlier writes along', async () => {
    const { world, disk } = await coldWorld();
    const writes = [world.put('n1', 'a', 'first', 10_000), world.put('n1', 'a', 'second', 200)];
    await world.ticks(2);
    expect(writes.flatMap(seen)).toEqual(['done', 'done']);
    await disk.finish('a');
    await world.settle();
    expect([...writes.flatMap(seen), stored(world, 'a')]).toEqual(['done', 'done', 'second']);
  });

  it('is not proposed after its deadline', async () => {
    const { world } = await coldWorld();
    const write = world.put('n1', 'a', 'new', 100);
    await world.advance(100);
    expect([seen(write), stored(world, 'a')]).toEqual([['not_leader'], 'old']);
  });

  it('stops waiting when too many are held', async () => {
    const { world } = await coldWorld();
    const writes = Array.from({ length: writeSlotsMax + 1 }, () => world.put('n1', 'a', 'new'));
    await world.settle();
    expect(writes.findLastIndex((write) => seen(write).length > 0)).toBe(0);
  });
});

it('a replica that stops responds once to the requests that it holds', async () => {
  const { world, disk } = await coldWorld();
  const asked = [world.get('n1', 'a'), world.put('n1', 'a', 'new')];
  world.node('n1').stop();
  await disk.finish('a');
  await world.advance(2000);
  expect(asked.flatMap(seen)).toEqual(['not_leader', 'not_leader']);
});

it('a follower refuses requests at once, without a prefetch', async () => {
  const { world, followerDisk } = await coldWorld();
  const asked = [world.get('n2', 'a'), world.put('n2', 'a', 'new')];
  expect([asked.flatMap(seen), followerDisk.started]).toEqual([['not_leader', 'not_leader'], []]);
});

it('a follower prefetches what it appends, and applies it without waiting', async () => {
  const { world, disk, followerDisk } = await coldWorld();
  world.put('n1', 'a', 'new');
  await disk.finish('a');
  await world.ticks(10);
  expect([followerDisk.started, stored(world, 'a', 'n2')]).toEqual([['a'], 'new']);
});

it('an atomic read prefetches its keys, and does not observe them locally', async () => {
  const { world, disk } = await coldWorld();
  const read: Asked = { outcomes: [] };
  const query = { type: 'collect', share: share(get('a'), get('b')), readBytesMax: 1000, previous: undefined } as const;
  expect(world.node('n1').observe([Buffer.from('a')])).toBeUndefined();
  world.node('n1').read(query, world.now + 1000, (outcome) => read.outcomes.push(outcome));
  await disk.finish('a');
  await world.settle();
  expect(seen(read)).toEqual([]);
  await disk.finish('b');
  await world.settle();
  expect(seen(read)).toEqual(['done']);
});

it('a home does not compare cold keys to issue a transaction id', async () => {
  const { world } = await coldWorld();
  const compare = [{ key: Buffer.from('a'), exists: true, revision: undefined, version: undefined, value: undefined }];
  const issue = () => world.node('n1').transactionIds.issue({ ...share(), compare }, undefined);
  expect(issue()).toBeUndefined();
  stored(world, 'a');
  expect(issue()).toBeDefined();
});

it('a stale read waits for its prefetch, or for half of its time', async () => {
  const { world, followerDisk } = await coldWorld();
  const ended: string[] = [];
  for (const key of ['a', 'b']) {
    const waiting = world.node('n2').beforeStaleRead(Buffer.from(key), world.now + 200);
    void waiting?.then(() => ended.push(key));
  }
  await followerDisk.finish('b');
  expect(ended).toEqual(['b']);
  await world.advance(100);
  expect(ended).toEqual(['b', 'a']);
});

it('a listing scans cold keys instead of getting them', async () => {
  const { world, disk } = await coldWorld();
  disk.now += 10_000;
  stored(world, 'a');
  // Repeated listings load the key index.
  for (let count = 0; count < 5; count += 1) {
    world.range('n1');
    await world.settle();
  }
  const gets = vi.spyOn(GroupValues.prototype, 'get');
  onTestFinished(() => gets.mockRestore());
  const list = async (): Promise<[number, number]> => {
    gets.mockClear();
    const { outcomes } = world.range('n1');
    await world.settle();
    return [outcomes[0]?.type === 'values' ? outcomes[0].page.values.length : NaN, gets.mock.calls.length];
  };
  expect(await list()).toEqual([2, 2]);
  disk.slowDown(world.storage('n1'), partition);
  expect(await list()).toEqual([2, 0]);
});
