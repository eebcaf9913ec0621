/** A partition's share of a read-only transaction, and whether its keys have changed since an earlier observation. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ObservedVersions } from '../../../../src/cluster/replica/outcomes.ts';
import { KeyLockQueue } from '../../../../src/cluster/replica/write/lock-queue.ts';
import type { Command } from '../../../../src/core/kv/commands/table.ts';
import { batch, del, get, put, touch } from '../../../core/kv/partition.ts';
import { keyThat, upper } from '../../../core/kv/split-partition.ts';
import { narrow, prepared } from '../stories.ts';
import { World, type Asked } from '../world.ts';

const keys = ['never', 'present', 'absent'];

/** The key `present` has a TTL of a second, and the other keys do not exist. */
async function started(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(['n1'], limits);
  await world.elect('n1');
  world.propose('n1', put('present', 'old', { ttlMs: 1000 }));
  await world.settle();
  return world;
}

async function collect(world: World, previous?: ObservedVersions): Promise<Asked> {
  const share = { type: 'transaction', compare: [], then: keys.map((key) => get(key)), otherwise: [] } as const;
  const asked = world.read('n1', { type: 'collect', share, readBytesMax: 1000, previous });
  await world.settle();
  return asked;
}

function observe(world: World, names = keys): ObservedVersions | undefined {
  return world.node('n1').observe(names.map((key) => Buffer.from(key)));
}

test('a collection waits for the locks on its keys', async () => {
  const world = await started();
  const finish = await prepared(world, put('present', 'new'));
  const { outcomes } = await collect(world);
  expect(outcomes).toEqual([]);
  await finish();
  const results = [{ type: 'not_found' }, { record: { value: Buffer.from('new') } }, { type: 'not_found' }];
  expect(outcomes).toMatchObject([{ result: { then: { results } } }]);
});

test('a collection gives up if its key is locked again whenever it wakes', async () => {
  const world = await started();
  await prepared(world, put('present', 'new'));
  const waits = vi.spyOn(KeyLockQueue.prototype, 'whenUnlocked').mockImplementation((_key, _read, wake) => wake());
  onTestFinished(() => waits.mockRestore());
  expect((await collect(world)).outcomes).toMatchObject([{ result: { type: 'locked' } }]);
});

test('a collection reports an expired key as absent only once its removal is committed', async () => {
  const world = await started();
  await world.advance(1000);
  world.stalled.add(world.members[0]!.nodeId);
  const { outcomes } = await collect(world);
  expect(outcomes).toEqual([]);
  world.stalled.clear();
  await world.settle();
  expect(outcomes).toMatchObject([{ result: { then: { results: keys.map(() => ({ type: 'not_found' })) } } }]);
});

describe('the keys count as unchanged', () => {
  test.each<[string, boolean, readonly Command[]]>([
    ['a write of another key', true, [put('other', 'v')]],
    ['a write of the same value', false, [put('present', 'old', { ttlMs: 1000 })]],
    ['a touch', false, [batch(touch('present', 5000))]],
    ['an insert that was deleted again', false, [put('absent', 'v'), del('absent')]],
    [
      'the same within batches',
      false,
      [batch(put('other', 'v'), put('absent', 'v')), batch(del('other'), del('absent'))],
    ],
    ['more log than is searched', false, [put('other', 'v'.repeat(300_000)), put('absent', 'v'), del('absent')]],
  ])('after %s: %s', async (_, isUnchanged, commands) => {
    const world = await started();
    const previous = observe(world);
    for (const command of commands) world.propose('n1', command);
    await world.settle();
    expect((await collect(world, previous)).outcomes).toMatchObject([{ collected: { isUnchanged } }]);
  });

  test.each([{ generation: 0 }, { generation: 2 }, { index: 99 }])(
    'never since an observation with %o',
    async (position) => {
      const world = await started();
      const { outcomes } = await collect(world, { ...observe(world)!, ...position });
      expect(outcomes).toMatchObject([{ collected: { isUnchanged: false } }]);
    },
  );

  test('never once the log since the observation is compacted', async () => {
    const world = await started({ logKeepEntries: 1, compactEntriesMin: 1 });
    const previous = observe(world);
    for (const command of [put('absent', 'v'), del('absent'), put('other', 'v')]) world.propose('n1', command);
    await world.ticks(6);
    expect((await collect(world, previous)).outcomes).toMatchObject([{ collected: { isUnchanged: false } }]);
  });
});

test('a child that is still being filled observes no key', async () => {
  const world = await started();
  expect(observe(world, [keyThat('moves')])).toBeDefined();
  world.propose('n1', { type: 'split', step: 'reset', attempt: 1, range: upper });
  await world.settle();
  expect(observe(world, [keyThat('moves')])).toBeUndefined();
});

test('a parent observes nothing if one of the keys has moved', async () => {
  const world = await started();
  await narrow(world);
  expect(observe(world, [keyThat('stays')])).toBeDefined();
  expect(observe(world, [keyThat('stays'), keyThat('moves')])).toBeUndefined();
});
