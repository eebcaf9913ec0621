/** What a transaction may read on each of its paths, and how it reports a mark that cannot be checked. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import { get, increment, put } from '../../core/kv/partition.ts';
import { commit, fill, scan, startCommit } from './range-world.ts';
import { context, moves, SplitWorld, stays } from './split-world.ts';
import { Client, unresolved } from './transaction-world.ts';
import { Nodes, p1 } from './world.ts';

const alone = { nodes: 1, replicationFactor: 1 };

const exists = (key: string, isPresent: boolean) => {
  return { key: Buffer.from(key), exists: isPresent, revision: undefined, version: undefined, value: undefined };
};

describe('if its keys and ranges share a partition, only the branch that runs must stay within 2 MiB', () => {
  let nodes: Nodes;
  let client: Client;
  /** Two values fit into the limit, and three do not. */
  const enough = [get('large'), get('large')];
  const tooMuch = [...enough, get('large')];

  beforeAll(async () => {
    nodes = await Nodes.start({ ...alone, partitions: 1 });
    client = new Client(nodes);
    await fill(client, ['large'], 'x'.repeat(700 * 1024));
  });

  /** Makes the leader unable to check the ranges by itself, or able again. Returns the steps that are sent. */
  function setUncertain(isUncertain: boolean, beforeStep?: (steps: string[]) => Promise<unknown>): string[] {
    const steps: string[] = [];
    client.intercept = async (step, send) => {
      steps.push(step);
      await beforeStep?.(steps);
      return isUncertain && step === 'write' ? { type: 'conflict', partition: p1, ranges: 'uncertain' } : send();
    };
    return steps;
  }

  describe.each([
    ['in one entry', false],
    ['by two-phase commit', true],
  ])('%s', (path, isUncertain) => {
    test.each(['reads', 'writes', 'retried writes'])('for %s', async (kind) => {
      const name = `${path} ${kind}`;
      const writes = kind === 'reads' ? [] : [increment(name)];
      const small = [...enough, ...writes];
      const large = [...tooMuch, ...writes];
      let requests = 0;
      const run = async (range: 'unchanged' | 'changed', parts: Partial<TransactionCommand>) => {
        requests += 1;
        setUncertain(false);
        const { mark } = await scan(client, 'range/');
        if (range === 'changed') await fill(client, ['range/key']);
        setUncertain(isUncertain);
        const idempotent = kind === 'retried writes' && { idempotencyKey: `${name} ${requests}` };
        const outcome = await commit(client, [mark], { ...parts, ...idempotent });
        if (idempotent) expect(await commit(client, [mark], { ...parts, ...idempotent })).toBe(outcome);
        return outcome;
      };
      const compare = [exists('large', false)];

      expect(await run('unchanged', { then: small, otherwise: large })).toBe(true);
      expect(await run('unchanged', { compare, then: large, otherwise: small })).toBe(false);
      expect(await run('changed', { then: large, otherwise: small })).toBe(false);
      expect(await run('changed', { then: large })).toBe(false);
      expect(await run('unchanged', { then: large, otherwise: small })).toBe('value_too_large');
      expect(await run('unchanged', { compare, then: small, otherwise: large })).toBe('value_too_large');
      expect(await run('changed', { then: small, otherwise: large })).toBe('value_too_large');
      expect(await run('unchanged', { then: large, otherwise: large })).toBe('value_too_large');
      expect(await client.values([name])).toEqual([kind === 'reads' ? undefined : '3']);
      await nodes.until(() => unresolved(nodes) === 0);
    });
  });

  test('and many gets in either branch still take one entry', async () => {
    const { mark } = await scan(client, 'empty/');
    const steps = setUncertain(false);
    const gets = [get('a'), get('b'), get('c')];
    expect(await commit(client, [mark], { then: [...gets, put('e', '1')], otherwise: gets })).toBe(true);
    expect(steps).toEqual(['write']);
  });

  test('also for the loser of a race, whose range the leader cannot check', async () => {
    const { mark } = await scan(client, 'race/');
    const steps = setUncertain(false);
    const racers = [
      startCommit(client, [mark], { then: [put('race/1', 'v')], otherwise: tooMuch }),
      startCommit(client, [mark], { then: [...tooMuch, put('race/2', 'v')], otherwise: [put('loser', 'v')] }),
    ];
    expect(await client.done(Promise.all(racers))).toEqual([true, false]);
    expect(steps).toContain('prepare 1');
    expect(await client.values(['race/1', 'race/2', 'loser'])).toEqual(['v', undefined, 'v']);
  });

  test('also if the comparison changes between the attempts', async () => {
    const { mark } = await scan(client, 'empty/');
    setUncertain(false);
    await fill(client, ['shrinks'], 'x'.repeat(700 * 1024));
    // The first attempt tries both branches, the second `then`, and the third `otherwise`.
    setUncertain(true, async (steps) => {
      if (steps.at(-1) !== 'prepare 1' || steps.filter((step) => step === 'prepare 1').length !== 3) return;
      setUncertain(false);
      for (const key of ['flag', 'shrinks']) await client.write(put(key, 'v'));
    });
    const branches = { then: [increment('counter')], otherwise: [...enough, get('shrinks'), put('wrong', 'v')] };
    expect(await commit(client, [mark], { compare: [exists('flag', true)], ...branches })).toBe(true);
    expect(await client.values(['counter', 'wrong'])).toEqual(['1', undefined]);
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
  const largeElse = { then: [put('a', '1')], otherwise: [get(stays), get(moves), get(moves), get(moves)] };
  expect(await commit(client, [], largeElse)).toBe('value_too_large');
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
