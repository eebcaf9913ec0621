/** What the mark of a page covers, and snapshot pages, on whole nodes. */
import { describe, expect, test } from 'vitest';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { formatPageCursor, resumeScan } from '../../../src/server/service/scan/cursor.ts';
import type { DeliveredPage } from '../../../src/server/service/scan/page.ts';
import { parseMark } from '../../../src/server/service/scan/mark.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import { prefixQuery } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { del, put } from '../../core/kv/partition.ts';
import {
  assumeOutdatedMember,
  commit,
  fill,
  marked,
  scan,
  startPage,
  unshareReads,
  type PageOptions,
} from './range-world.ts';
import { Client, start } from './transaction-world.ts';
import { Nodes } from './world.ts';

const folding = { delimiter: Buffer.from('/'), prefixBytes: 2 };

/** Each page's keys, and the bounds of its mark. A zero byte is shown as `+`. */
async function pagesOf(client: Client, prefix: string, options: PageOptions): Promise<string[]> {
  const whole = { ...prefixQuery(Buffer.from(prefix)), ...options };
  const pages: string[] = [];
  for (let query: ScanQuery | undefined = whole; query !== undefined;) {
    const page = (await client.done(startPage(client, prefix, { ...options, ...query }))) as DeliveredPage;
    const { keys, mark } = marked(page);
    const { from, to } = parseMark(mark)!;
    pages.push(`${keys.join(' ')} [${String(from)}, ${String(to)})`.replaceAll('\0', '+'));
    expect(await commit(client, [mark])).toBe(true);
    const cursor = formatPageCursor(whole, page);
    query = cursor === undefined ? undefined : (resumeScan(whole, cursor) as ScanQuery);
  }
  return pages;
}

test('the marks of successive pages divide the range without a gap, and stay within it', async () => {
  const { client } = await start();
  await fill(client, ['p/a', 'p/b/1', 'p/b/2', 'p/c']);
  const pages = (options: PageOptions): Promise<string[]> => pagesOf(client, 'p/', options);
  expect(await pages({})).toEqual(['p/a p/b/1 p/b/2 p/c [p/, p0)']);
  expect(await pages({ limit: 3, keysOnly: true })).toEqual(['p/a p/b/1 p/b/2 [p/, p/b/2+)', 'p/c [p/b/2+, p0)']);
  expect(await pages({ limit: 3, reverse: true })).toEqual(['p/c p/b/2 p/b/1 [p/b/1, p0)', 'p/a [p/, p/b/1)']);
  expect(await pages({ limit: 2, folding })).toEqual(['p/a p/b/ [p/, p/b0)', 'p/c [p/b0, p0)']);
  expect(await pages({ limit: 2, folding, reverse: true })).toEqual(['p/c p/b/ [p/b/, p0)', 'p/a [p/, p/b/)']);
  expect(await pages({ folding, to: Buffer.from('p/b/2') })).toEqual(['p/a p/b/ [p/, p/b/2)']);
  expect(await pages({ from: Buffer.from('p/a\0'), limit: 1, to: Buffer.from('p/b/2') })).toEqual([
    'p/b/1 [p/a+, p/b/2)',
  ]);
  expect(await pages({ from: Buffer.from('q') })).toEqual([' [q, p0)']);
});

test('a page that is cut by size covers the keys that it returned', async () => {
  const { client } = await start({ settings: { limits: { scanPageBytesMax: 2500 } } });
  await fill(client, ['p/1', 'p/3', 'p/5'], 'v'.repeat(1000));
  const { keys, mark } = await scan(client, 'p/');
  expect(keys).toEqual(['p/1', 'p/3']);
  await fill(client, ['p/4', 'p/5']);
  expect(await commit(client, [mark])).toBe(true);
  await fill(client, ['p/2']);
  expect(await commit(client, [mark])).toBe(false);
});

test('a mark within a tag names only its partition', async () => {
  const { client } = await start();
  const { mark } = await scan(client, 'cart/{7}/');
  expect(parseMark(mark)?.positions).toHaveLength(1);
  expect(await commit(client, [mark], { then: [put('cart/{7}/a', 'v')] })).toBe(true);
  expect(await commit(client, [mark])).toBe(false);
});

test('a mark covers a change between two reads of one partition', async () => {
  const nodes = await Nodes.start({ settings: { limits: { scanPieceKeysMax: 1 } } });
  const [client, other] = [new Client(nodes), new Client(nodes, 'n2')];
  await fill(client, ['p/2', 'p/3', 'p/4']);
  unshareReads(client);
  let reads = 0;
  client.intercept = async (step, send) => {
    if (step === 'range' && (reads += 1) === 2) await other.write(put('p/1', 'v'));
    return send();
  };
  const { keys, mark } = await scan(client, 'p/');
  expect([keys, await commit(client, [mark])]).toEqual([['p/2', 'p/3', 'p/4'], false]);
});

/** After each of the first `times` pages has read partition 1, a key moves there from partition 3 or back. */
async function withMovingKey(times: number, isOutdated: boolean) {
  const { nodes, client, other, keys } = await start({ settings: { limits: { scanPiecesAtOnce: 1 } } });
  let [from, to, moves] = [keys[2], keys[0], 0];
  await fill(client, [from], 'v'.repeat(100_000));
  unshareReads(client);
  if (isOutdated) assumeOutdatedMember(client);
  let reads = 0;
  client.intercept = async (step, send) => {
    if (step === 'range' && (reads += 1) % 3 === 2 && (moves += 1) <= times) {
      await other.txn({ then: [del(from), put(to, 'v'.repeat(100_000))] });
      [from, to] = [to, from];
    }
    return send();
  };
  return { nodes, client };
}

describe.each([
  ['with views', false],
  ['while a member runs 0.9', true],
])('a snapshot page, %s,', (_name, isOutdated) => {
  test('shows a moving key once, where an ordinary page misses it', async () => {
    expect((await scan((await withMovingKey(1, isOutdated)).client, 'k')).keys).toHaveLength(0);
    expect((await scan((await withMovingKey(3, isOutdated)).client, 'k', { snapshot: true })).keys).toHaveLength(1);
  });

  test('holds only the memory of its last attempt', async () => {
    const held: number[] = [];
    for (const times of [0, 6]) {
      const { client } = await withMovingKey(times, isOutdated);
      const memory = new RequestMemory(client.kv.memory);
      const request = { query: prefixQuery(Buffer.from('k')), limit: undefined, consistency: 'snapshot' } as const;
      await client.done(client.kv.scanPage(request, clientContext(5000), memory));
      held.push(memory.bytes);
    }
    expect(held[1]).toBe(held[0]);
  });

  test('from one read of one partition needs no validation', async () => {
    const { client } = await start();
    await fill(client, ['{t}1', '{t}2']);
    if (isOutdated) assumeOutdatedMember(client);
    expect((await scan(client, '{t}', { snapshot: true })).keys).toEqual(['{t}1', '{t}2']);
    await scan(client, '{t}', { snapshot: true, metadata: true });
    expect(client.kv.transactions.ranges.counts.unchanged).toBe(0);
  });
});

describe('a snapshot page of a range that keeps changing', () => {
  test('shows a moving key once', async () => {
    const { client } = await withMovingKey(Infinity, false);
    expect((await scan(client, 'k', { snapshot: true, timeoutMs: 500 })).keys).toHaveLength(1);
  });

  test('fails with a conflict by its deadline while a member runs 0.9', async () => {
    const { nodes, client } = await withMovingKey(Infinity, true);
    const { outcome, tookMs } = await nodes.done(startPage(client, 'k', { snapshot: true, timeoutMs: 500 }));
    expect(outcome).toMatchObject({ code: 'txn_conflict', detail: expect.stringContaining('kept changing') as string });
    expect(tookMs).toBeGreaterThan(400);
    expect(tookMs).toBeLessThan(550);
  });
});
