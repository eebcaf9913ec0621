/** What a transaction may read across partitions or with ranges, and how it reports a mark that cannot be checked. */
import { beforeAll, describe, expect, test } from 'vitest';
import { get, put } from '../../core/kv/partition.ts';
import { commit, fill, scan } from './range-world.ts';
import { context, moves, SplitWorld, stays } from './split-world.ts';
import { Client, unresolved } from './transaction-world.ts';
import { Nodes } from './world.ts';

const alone = { nodes: 1, replicationFactor: 1 };

describe('with a range in its own partition, the branch that does not run must fit too', () => {
  let client: Client;
  /** Two values fit into the limit, and three do not. */
  const [enough, tooMuch] = [2, 3].map((length) => Array.from({ length }, () => get('large')));

  beforeAll(async () => {
    client = new Client(await Nodes.start({ ...alone, partitions: 1 }));
    await fill(client, ['large'], 'x'.repeat(700 * 1024));
  });

  test('while the range holds', async () => {
    const { mark } = await scan(client, 'empty/');
    expect(await commit(client, [mark], { then: [put('a', '1')], otherwise: tooMuch! })).toBe('value_too_large');
    expect(await commit(client, [mark], { then: [put('b', '1')], otherwise: enough! })).toBe(true);
    expect(await client.values(['a', 'b'])).toEqual([undefined, '1']);
  });

  test('after the range has changed', async () => {
    const { mark } = await scan(client, 'changed/');
    await fill(client, ['changed/key']);
    expect(await commit(client, [mark], { then: tooMuch!, otherwise: [put('c', '1')] })).toBe('value_too_large');
    expect(await commit(client, [mark], { then: enough!, otherwise: [put('d', '1')] })).toBe(false);
    expect(await client.values(['c', 'd'])).toEqual([undefined, '1']);
  });

  test('and many gets in a branch that runs still take one entry', async () => {
    const { mark } = await scan(client, 'empty/');
    const steps: string[] = [];
    client.intercept = (step, send) => {
      steps.push(step);
      return send();
    };
    expect(await commit(client, [mark], { then: [get('a'), get('b'), get('c'), put('e', '1')] })).toBe(true);
    expect(steps).toEqual(['write']);
  });
});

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
