/** Counts on whole nodes. */
import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { prefixEnd } from '../../../src/base/bytes.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { CountOutcome } from '../../../src/server/service/scan/count.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { del, put } from '../../core/kv/partition.ts';
import { numbered as numberedKeys, SplitWorld } from './split-world.ts';
import { Client, increments } from './transaction-world.ts';
import { Nodes, type NodesOptions } from './world.ts';

const numbered = (prefix: string, count: number, options = {}): Operation[] =>
  Array.from({ length: count }, (_, number) => put(`${prefix}${number}`, 'v', options));

async function start(settings: NodesOptions['settings'] = {}) {
  const nodes = await Nodes.start({ partitions: 6, settings });
  const client = new Client(nodes);
  const { kv } = client;
  const write = (operations: readonly Operation[]) =>
    client.done(client.start(kv.batch(operations, clientContext(5000), new RequestMemory(kv.memory))));
  const count = (prefix: string, cursor?: string, timeoutMs = 5000): Promise<CountOutcome> => {
    const range = { from: Buffer.from(prefix), to: prefixEnd(Buffer.from(prefix)) };
    return client.done(
      client.start(kv.count({ range, cursor, mayBeAbandoned: () => false }, clientContext(timeoutMs))),
    );
  };
  /** The count of each request. */
  const countInParts = async (prefix: string, timeoutMs: number): Promise<number[]> => {
    const parts: number[] = [];
    for (let cursor: string | undefined = '0'; cursor !== undefined;) {
      const outcome: CountOutcome = await count(prefix, cursor, timeoutMs);
      if (outcome.type !== 'counted') return expect.unreachable(JSON.stringify(outcome));
      parts.push(outcome.count);
      ({ cursor } = outcome);
    }
    return parts;
  };
  /** Collects the pages that the leaders return. */
  const observe = () => {
    const { backend } = client.node.servicePorts()!;
    const [shared, single] = [vi.spyOn(backend, 'readShared'), vi.spyOn(backend, 'execute')];
    return () =>
      [...shared.mock.settledResults, ...single.mock.settledResults]
        .flatMap((result) => (result.type === 'fulfilled' ? [result.value].flat() : []))
        .flatMap((outcome) => (outcome?.type === 'values' ? outcome.page : []));
  };
  return { nodes, client, write, count, countInParts, observe };
}

/** Without spans, every count reads its keys. */
const uncached = { valueCacheBytes: 0 };

const sum = (numbers: readonly number[]): number => numbers.reduce((one, other) => one + other, 0);

describe('a count', () => {
  test('takes bounded steps, in which the leaders send no keys', async () => {
    const { write, count, observe } = await start({
      storage: uncached,
      limits: { scanPieceKeysMax: 10, scanPiecesAtOnce: 4 },
    });
    await write([...numbered('k/', 300), ...numbered('j', 5), ...numbered('k0', 5)]);
    const pages = observe();
    expect(await count('k/')).toEqual({ type: 'counted', count: 300, cursor: undefined });
    expect(pages().length).toBeGreaterThanOrEqual(30);
    expect(pages().flatMap(({ values }) => values)).toEqual([]);
  });

  test('reads the first few steps of all partitions together', async () => {
    const { nodes, client, write, count } = await start({ storage: uncached, limits: { scanPieceKeysMax: 20 } });
    await write(numbered('k/', 300));
    // The count starts from the positions of the node's replicas, and takes another round while they lack the writes.
    await nodes.run(500);
    const rounds = vi.spyOn(client.node.servicePorts()!.backend, 'readShared');
    expect(await count('k/')).toMatchObject({ count: 300 });
    expect(rounds.mock.calls.length).toBeLessThanOrEqual(4);
  });

  test('of one tag asks only its partition', async () => {
    const { write, count, observe } = await start();
    await write([...numbered('{a}/', 7), ...numbered('{b}/', 3)]);
    const pages = observe();
    expect(await count('{a}/')).toMatchObject({ count: 7 });
    expect(pages()).toHaveLength(1);
  });

  test('omits expired keys, and continues among many of them', async () => {
    const state = { sweepItemsMax: 2, sweepItemsUnhurried: 1, sweepPercent: 1 };
    const { nodes, write, countInParts } = await start({ state, storage: uncached, limits: { scanPieceKeysMax: 2 } });
    await write([...numbered('k/', 20), ...numbered('k/1x', 400, { ttlMs: 2000 })]);
    await nodes.run(2100);
    const parts = await countInParts('k/', 150);
    expect(sum(parts)).toBe(20);
    expect(parts.length).toBeGreaterThan(1);
  });

  test('fails while a stalled transaction holds a key of its range, and then counts all its writes', async () => {
    const { nodes, client, count } = await start();
    const keys = client.keys('k/');
    const release = client.hold('finish 2');
    await client.done(client.txn({ then: increments(keys) }));
    expect(await count('k/', undefined, 500)).toMatchObject({ type: 'failed', outcome: { type: 'conflict' } });
    expect(await count('other/', undefined, 500)).toMatchObject({ count: 0 });
    release();
    await nodes.run(100);
    expect(await count('k/')).toMatchObject({ count: keys.length });
  });
});

test('repeated counts equal a scan through expiry, locks, a snapshot and a split', async () => {
  const raft = { logKeepEntries: 4, logKeepBytes: 1024, compactEntriesMin: 4 };
  const world = await SplitWorld.start({ names: ['n1', 'n2', 'n3'], settings: { raft } });
  const { nodes, client } = world;
  const expectKeys = async (count: number): Promise<void> => {
    const counts = [(await world.count()).count, (await world.count()).count];
    expect([...counts, (await world.scan()).length]).toEqual([count, count, count]);
  };
  const keys = numberedKeys('k/', 700);
  await world.fill(keys);
  await expectKeys(700);
  await world.batch(keys.slice(300, 350).map((key) => put(key, 'v', { ttlMs: 2000 })));
  await expectKeys(700);
  await nodes.run(2001);
  await expectKeys(650);

  // n2 has counted as the leader, and then misses so much that it needs a snapshot.
  await nodes.lead('n2');
  await expectKeys(650);
  await nodes.lead('n1');
  const { lastIndex } = nodes.replica('n2').status();
  const cutOff = nodes.node('n2').nodeId;
  for (const other of nodes.members) if (other !== cutOff) nodes.network.block(other, cutOff, new Set());
  for (const key of numberedKeys('k/0100/', 40)) await world.fill([key]);
  await nodes.until(() => nodes.replica('n1').status().firstIndex > lastIndex + 1, 120_000);
  nodes.network.heal();
  await nodes.until(() => nodes.replica('n2').status().appliedIndex > lastIndex + 40);
  await nodes.lead('n2');
  await expectKeys(690);

  await world.splitWithoutPruning();
  expect(Math.max(...world.stored(1))).toBe(690);
  await expectKeys(690);
  nodes.node('n3').start();
  await world.untilDone();
  await world.split(2);
  await expectKeys(690);

  const release = client.hold('finish 2');
  await client.done(client.txn({ then: increments(client.keys('new/')) }));
  await expect(world.count(undefined, 500)).rejects.toThrow('conflict');
  release();
  await expectKeys(693);
});

test.each([1, 2])('counts of any range equal a model through writes and faults (seed %i)', async (seed) => {
  const raft = { logKeepEntries: 4, logKeepBytes: 1024, compactEntriesMin: 4 };
  const storage = { headerCacheBytes: 1 << 20, valueCacheBytes: 1 << 17 };
  const world = await SplitWorld.start({ names: ['n1', 'n2', 'n3'], settings: { raft, storage } });
  const { nodes, client } = world;
  const names = numberedKeys('k/', 3000);
  const positions = await fc.sample(fc.noBias(fc.nat(names.length - 1)), { seed, numRuns: 1000 });
  const model = new Set<string>();
  const some = (count: number): string[] => names.slice(positions.pop()).slice(0, count);
  const insert = async (keys: string[]): Promise<void> => {
    await world.fill(keys);
    for (const key of keys) model.add(key);
  };
  const expectModel = async (after: string): Promise<void> => {
    const ranges = [3000, 900, 20].map(some).map((keys) => [keys[0]!, `${keys.at(-1)}/`] as const);
    for (const [from, to] of [...ranges, ['k/', 'k0'] as const]) {
      const request = {
        range: { from: Buffer.from(from), to: Buffer.from(to) },
        cursor: undefined,
        mayBeAbandoned: () => false,
      };
      const count = [...model].filter((key) => key >= from && key < to).length;
      expect(await client.done(client.kv.count(request, clientContext(5000))), after).toMatchObject({ count });
    }
  };
  const events = {
    async expiry() {
      const keys = some(300);
      await world.batch(keys.map((key) => put(key, 'v', { ttlMs: 1500 })));
      await nodes.run(1501);
      for (const key of keys) model.delete(key);
    },
    async transaction() {
      const keys = some(20);
      await client.done(client.txn({ then: keys.map((key) => (model.has(key) ? del(key) : put(key, 'v'))) }));
      for (const key of keys) if (!model.delete(key)) model.add(key);
    },
    async restart() {
      await nodes.restart('n3');
      await insert(some(50));
      await nodes.lead('n3');
    },
    async snapshot() {
      await nodes.lead('n1');
      const { lastIndex } = nodes.replica('n2').status();
      nodes.node('n2').kill();
      await nodes.run(3000);
      for (const key of some(40)) await insert([`${key}.`]);
      await nodes.until(() => nodes.replica('n1').status().firstIndex > lastIndex + 1, 120_000);
      await nodes.restart('n2');
      await nodes.until(() => nodes.replica('n2').status().appliedIndex >= nodes.replica('n1').status().appliedIndex);
      await nodes.lead('n2');
    },
    split: () => world.split(),
  };
  for (let round = 0; round < 2; round += 1) {
    for (const [name, event] of Object.entries(events)) {
      await insert(some(900));
      await event();
      await expectModel(name);
      const deleted = some(200);
      await world.batch(deleted.map((key) => del(key)));
      for (const key of deleted) model.delete(key);
      await nodes.run(2500);
      await expectModel(`${name} and the background passes`);
    }
  }
});
