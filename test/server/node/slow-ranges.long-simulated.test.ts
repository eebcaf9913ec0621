/** Range requests on whole nodes whose disks read slowly. Every request makes progress, and no leader is blamed. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { prefixEnd } from '../../../src/base/bytes.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { formatPageCursor, resumeScan } from '../../../src/server/service/scan/cursor.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { DiskDatabase } from '../../tools/simulator/world/disk-database.ts';
import { put } from '../../core/kv/partition.ts';
import { assumeOutdatedMember } from './range-world.ts';
import { Client } from './transaction-world.ts';
import { Nodes, type NodesOptions } from './world.ts';

const from = Buffer.from('k/');
const whole: ScanQuery = { from, to: prefixEnd(from), reverse: false, keysOnly: true };
const keys = Array.from({ length: 60 }, (_, number) => `k/${100 + number}`);
const mayBeAbandoned = (): boolean => false;
/** Without a header cache, writes keep no counts, so the first count of a range reads all of it. */
const uncounted = { storage: { headerCacheBytes: 0 } };

afterEach(() => void vi.restoreAllMocks());

/** Stores `keys`, after which each record that a listing reads from the disk takes `recordMs`. */
async function start(
  recordMs: number,
  options: NodesOptions & { readonly ttlMs?: number; readonly valueBytes?: number } = {},
) {
  const nodes = await Nodes.start(options);
  const client = new Client(nodes);
  const { kv } = client;
  const done = <T>(work: Promise<T>): Promise<T> => client.done(client.start(work));
  const puts = keys.map((key) => put(key, 'v'.repeat(options.valueBytes ?? 300_000), { ttlMs: options.ttlMs ?? 0 }));
  for (const operation of puts) await done(kv.batch([operation], clientContext(5000), new RequestMemory(kv.memory)));
  await nodes.run(2000);
  const { scheduler } = nodes.world;
  const wait = (): Promise<void> =>
    new Promise((resolve) => void scheduler.after(recordMs, () => (scheduler.maySettlePromises(), resolve())));
  vi.spyOn(DiskDatabase.prototype, 'scanChunks').mockImplementation(function (this: DiskDatabase, range) {
    const records = this.scan(range);
    return (async function* () {
      for await (const record of records) {
        if (range.isListing === true) await wait();
        yield [record];
      }
    })();
  });
  const page = (query: ScanQuery, consistency?: 'snapshot') => {
    const request = { query, limit: 1000, mayBeEmpty: true, consistency };
    return done(kv.scanPage(request, clientContext(1000), new RequestMemory(kv.memory)));
  };
  const count = (cursor: string | undefined, range = whole) =>
    done(kv.count({ range, cursor, mayBeAbandoned }, clientContext(1000)));
  const remove = (cursor: string | undefined) =>
    done(kv.deletePrefix({ prefix: from, cursor, mayBeAbandoned }, clientContext(1000)));
  return { nodes, client, page, count, remove };
}

/** Sends requests until one returns no cursor. Each must return a new one. */
async function inParts(send: (cursor: string) => Promise<string | undefined>): Promise<void> {
  const seen = new Set<string>();
  for (let cursor: string | undefined = '0'; cursor !== undefined; cursor = await send(cursor)) {
    expect(seen).not.toContain(cursor);
    seen.add(cursor);
  }
}

describe.each([1, 3])('on %i nodes, where reading a range takes six timeouts,', (nodes) => {
  test.each([
    ['keys', {}],
    ['keys in reverse', { reverse: true }],
    ['values', { keysOnly: false }],
  ])('a scan lists all %s', async (_, more) => {
    const { page } = await start(100, { nodes });
    const query = { ...whole, ...more };
    const listed: string[] = [];
    await inParts(async (cursor) => {
      const outcome = await page(cursor === '0' ? query : (resumeScan(query, cursor) as ScanQuery));
      if (outcome.type !== 'page') return expect.unreachable(JSON.stringify(outcome));
      listed.push(...outcome.items.map(({ key }) => String(key)));
      return formatPageCursor(query, outcome);
    });
    expect(listed).toEqual(query.reverse ? keys.toReversed() : keys);
  });

  test('a count that must read all keys finds them in parts', async () => {
    const { count } = await start(100, { nodes, settings: uncounted });
    const parts: number[] = [];
    await inParts(async (cursor) => {
      const outcome = await count(cursor);
      if (outcome.type !== 'counted') return expect.unreachable(JSON.stringify(outcome));
      parts.push(outcome.count);
      return outcome.cursor;
    });
    expect(parts.length).toBeGreaterThan(1);
    expect(parts.reduce((total, part) => total + part)).toBe(keys.length);
  });

  test('a count that adds up spans finishes in one request', async () => {
    const { count } = await start(100, { nodes });
    expect(await count(undefined)).toEqual({ type: 'counted', count: keys.length, cursor: undefined });
  });

  test('a count of a few keys finishes in one request, however many precede them in their span', async () => {
    const { count } = await start(100, { nodes, valueBytes: 1 });
    const few = { ...whole, from: Buffer.from('k/150'), to: Buffer.from('k/153') };
    expect(await count(undefined, few)).toEqual({ type: 'counted', count: 3, cursor: undefined });
  });

  test('a prefix delete removes all keys', async () => {
    const { remove } = await start(100, { nodes });
    let total = 0;
    await inParts(async (cursor) => {
      const outcome = await remove(cursor);
      if (outcome.type !== 'deleted') return expect.unreachable(JSON.stringify(outcome));
      total += outcome.deleted;
      return outcome.cursor;
    });
    expect(total).toBe(keys.length);
  });

  test('a request that cannot be split is too slow, and its leader is not missing', async () => {
    const { client, page, count, remove } = await start(100, { nodes, settings: uncounted });
    const tooSlow = { outcome: { type: 'overloaded' } };
    expect(await count(undefined)).toMatchObject(tooSlow);
    // Without views, the rest of a short page could not be read at the same instant.
    assumeOutdatedMember(client);
    expect(await page(whole, 'snapshot')).toMatchObject(tooSlow);
    const removal = await remove(undefined);
    expect(removal.type === 'incomplete' && removal.deleted).toBeGreaterThan(0);
    expect(JSON.stringify(removal)).not.toContain('no_leader');
  });
});

test.each(['n1', 'n2'])('a leader on %s whose disk returns nothing in time is slow, not missing', async (leader) => {
  const { nodes, page, count, remove } = await start(3000);
  await nodes.lead(leader);
  const tooSlow = { outcome: { type: 'overloaded' } };
  expect(await page(whole)).toMatchObject(tooSlow);
  expect(await count('0')).toMatchObject(tooSlow);
  expect(await remove('0')).toMatchObject({ cause: tooSlow });
});

test('a prefix delete continues after the expired keys that it has passed', async () => {
  const state = { sweepItemsUnhurried: 1, sweepPercent: 1 };
  const { nodes, remove } = await start(100, { ttlMs: 3000, settings: { state } });
  await nodes.run(1500);
  await inParts(async (cursor) => {
    const outcome = await remove(cursor);
    expect(outcome).toMatchObject({ type: 'deleted', deleted: 0 });
    return outcome.type === 'deleted' ? outcome.cursor : undefined;
  });
});
