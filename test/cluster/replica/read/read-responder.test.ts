/** Reads do not pass the locks of a transaction, which may be acknowledged and visible in other partitions already. */
import { describe, expect, test } from 'vitest';
import { put } from '../../../core/kv/partition.ts';
import { prepared, preparedAs } from '../stories.ts';
import { World } from '../world.ts';

/** A transaction has locked `a` to replace its value. */
async function locked() {
  const world = await World.start(['n1']);
  await world.elect('n1');
  world.put('n1', 'a', 'old');
  return { world, finish: await prepared(world, put('a', 'new')) };
}

test('a get waits for the lock on its key', async () => {
  const { world, finish } = await locked();
  const { outcomes } = world.get('n1', 'a');
  await world.settle();
  expect(outcomes).toEqual([]);
  await finish();
  expect(outcomes).toMatchObject([{ record: { value: Buffer.from('new') } }]);
});

test('a get does not report an expired key as absent if its removal is not committed', async () => {
  const world = await World.start();
  await world.elect('n1');
  world.propose('n1', put('a', 'soon', { ttlMs: 10 }));
  await world.settle();
  await world.advance(10);
  world.isLost = ({ message }) => message.type === 'AppendEntriesRequest';
  const { outcomes } = world.get('n1', 'a', 100);
  await world.ticks(4);
  expect(outcomes).toMatchObject([{ type: 'not_leader' }]);
});

describe('a log position', () => {
  test('waits for the locks, and then includes their writes', async () => {
    const { world, finish } = await locked();
    const { outcomes } = world.read('n1', { type: 'point' });
    await world.settle();
    expect(outcomes).toEqual([]);
    await finish();
    expect(outcomes).toMatchObject([{ type: 'point', point: { index: world.node('n1').status().lastIndex } }]);
  });

  test('waits for the locks of every transaction', async () => {
    const { world, finish } = await locked();
    await preparedAs(world, 8, put('b', 'new'));
    const { outcomes } = world.read('n1', { type: 'point' });
    await world.settle();
    await finish();
    expect(outcomes).toEqual([]);
  });

  test('that does not wait reports the locked keys', async () => {
    const { world } = await locked();
    const { outcomes } = world.read('n1', { type: 'point', reportsLocks: true });
    await world.settle();
    expect(outcomes).toMatchObject([{ type: 'point', locked: [{ from: Buffer.from('a') }] }]);
  });
});
