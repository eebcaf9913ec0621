/** What a transaction may read on each of its paths, and how it reports a mark that cannot be checked. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import { get, increment, put } from '../../core/kv/partition.ts';
import { commit, fill, scan } from './range-world.ts';
import { context, moves, SplitWorld, stays } from './split-world.ts';
import { Client, unresolved } from './transaction-world.ts';
import { Nodes, p1 } from './world.ts';

const alone = { nodes: 1, replicationFactor: 1 };

const exists = (key: string, isPresent: boolean) => {
  return { key: Buffer.from(key), exists: isPresent, revision: undefined, version: undefined, value: undefined };
};

describe('only the branch that runs must stay within 2 MiB', () => {
  let nodes: Nodes;
  let client: Client;
  /** A value of 700 KiB in each partition. Two fit into the limit, and three do not. */
  let large: [string, string, string];

  beforeAll(async () => {
    nodes = await Nodes.start({ ...alone, partitions: 3 });
    client = new Client(nodes);
    large = client.keys();
    for (const key of large) await fill(client, [key], 'x'.repeat(700 * 1024));
  });

  interface Path {
    /** The positions in `large` of the key that is compared, and of the three that are read. */
    readonly keys: readonly [number, number, number, number];
    readonly hasRange?: true;
    readonly takesThreeRounds?: true;
    /** The leader cannot check the range itself. */
    readonly isUncertain?: true;
  }

  describe.each<[string, Path]>([
    ['in one partition', { keys: [0, 0, 0, 0] }],
    ['with a range, in one entry', { keys: [0, 0, 0, 0], hasRange: true }],
    ['with a range, by two-phase commit', { keys: [0, 0, 0, 0], hasRange: true, isUncertain: true }],
    ['in two rounds', { keys: [1, 0, 0, 0] }],
    ['in three rounds', { keys: [0, 1, 1, 1], takesThreeRounds: true }],
    ['across three partitions', { keys: [2, 0, 1, 2], takesThreeRounds: true }],
  ])('%s', (name, { keys, hasRange, isUncertain, takesThreeRounds = false }) => {
    test.each(['reads', 'writes', 'retried writes'])('for %s', async (kind) => {
      const [compared, ...read] = keys.map((at) => large[at]!) as [string, ...string[]];
      const counter = `{${compared}}${name} ${kind}`;
      const writes = kind === 'reads' ? [] : [increment(counter)];
      const tooMuch = [...read.map((key) => get(key)), ...writes];
      const enough = tooMuch.slice(1);
      const ranges = hasRange ? [(await scan(client, `{${compared}}empty/`)).mark] : [];
      client.takesThreeRounds = takesThreeRounds;
      let requests = 0;
      const run = async (holds: boolean, parts: Partial<TransactionCommand>): Promise<boolean | string> => {
        requests += 1;
        const idempotent = kind === 'retried writes' && { idempotencyKey: `${name} ${requests}` };
        const request = { compare: [exists(compared, holds)], ...parts, ...idempotent };
        client.intercept = (step, send) =>
          isUncertain && step === 'write'
            ? Promise.resolve({ type: 'conflict', partition: p1, ranges: 'uncertain' })
            : send();
        const outcome = await commit(client, ranges, request);
        if (idempotent) expect(await commit(client, ranges, request)).toBe(outcome);
        return outcome;
      };

      expect(await run(true, { then: enough, otherwise: tooMuch })).toBe(true);
      expect(await run(false, { then: tooMuch, otherwise: enough })).toBe(false);
      expect(await run(false, { then: tooMuch })).toBe(false);
      expect(await run(true, { then: tooMuch, otherwise: enough })).toBe('value_too_large');
      expect(await run(false, { then: enough, otherwise: tooMuch })).toBe('value_too_large');
      expect(await run(true, { then: tooMuch, otherwise: tooMuch })).toBe('value_too_large');
      expect(await client.values([counter])).toEqual([kind === 'reads' ? undefined : '2']);
      await nodes.until(() => unresolved(nodes) === 0);
    });
  });

  test('if a changed range selects it', async () => {
    client.intercept = (_, send) => send();
    const { mark } = await scan(client, 'changed/');
    await fill(client, ['changed/key']);
    const then = [large[1], large[1], large[1]].map((key) => get(key));
    expect(await commit(client, [mark], { then, otherwise: [put('chosen', 'else')] })).toBe(false);
    expect(await client.values(['chosen'])).toEqual(['else']);
  });

  test('if the comparison and the values change between the attempts', async () => {
    const flag = `{${large[0]}}flag`;
    const counter = `{${large[0]}}counter`;
    const half = [get(large[1]), get(large[1])];
    const branches = { then: [...half, increment(counter)], otherwise: [...half, get(large[1])] };
    client.takesThreeRounds = true;
    let prepares = 0;
    client.intercept = async (step, send) => {
      // The first attempt tries both branches, the second `then`, and the third `otherwise`.
      if (step === 'prepare 1' && (prepares += 1) === 3) {
        for (const key of [flag, large[1]]) await client.write(put(key, 'v'));
      }
      return send();
    };
    const outcome = await commit(client, [], { compare: [exists(flag, true)], ...branches });
    expect([outcome, await client.values([counter])]).toEqual([true, ['1']]);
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
  const absent = exists(moves, false);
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
