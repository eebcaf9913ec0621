/** What a transaction may read across partitions, and how it reports a mark that cannot be checked. */
import { expect, test } from 'vitest';
import { get, put } from '../../core/kv/partition.ts';
import { commit, scan } from './range-world.ts';
import { context, moves, SplitWorld, stays } from './split-world.ts';
import { unresolved } from './transaction-world.ts';

const alone = { nodes: 1, replicationFactor: 1 };

test('each branch may read 2 MiB after a split has separated the keys, and no more', async () => {
  const world = await SplitWorld.start(alone);
  await world.split();
  for (const key of [stays, moves]) {
    await world.write(put(key, 'x'.repeat(1024 * 1024)));
    await world.nodes.run(500);
  }
  const { client, nodes } = world;
  const both = [get(stays), get(moves)];
  const absent = { key: Buffer.from(moves), exists: false, revision: undefined, version: undefined, value: undefined };
  expect(await commit(client, [], { then: both, otherwise: both })).toBe(true);
  expect(await commit(client, [], { compare: [absent], then: both, otherwise: both })).toBe(false);
  expect(await commit(client, [], { then: [...both, get(moves), put('a', '1')] })).toBe('value_too_large');
  expect(await commit(client, [], { then: [...both, put('b', '1')], otherwise: both, idempotencyKey: 'i' })).toBe(true);
  expect(await client.values(['a', 'b'])).toEqual([undefined, '1']);
  await nodes.until(() => unresolved(nodes) === 0);
});

test('a mark from before a split has expired, and one whose range has changed has not', async () => {
  const world = await SplitWorld.start(alone);
  const { client } = world;
  const old = await scan(client, 'old/');
  await world.split();
  const changed = await scan(client, 'new/');
  await world.write(put('new/a', 'v'));
  for (const then of [[], [get('k')], [put('k', 'v')]]) {
    const transaction = { type: 'transaction', compare: [], then, otherwise: [] } as const;
    const run = (mark: string) => client.done(client.kv.transaction(transaction, context, [mark]));
    expect(await run(old.mark)).toHaveProperty('markExpired', true);
    expect(await run(changed.mark)).not.toHaveProperty('markExpired');
  }
});
