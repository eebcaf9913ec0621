/** Scans on whole nodes that meet expired keys in bulk, a stalled transaction's lock, or many other scans. */
import { describe, expect, test, vi } from 'vitest';
import { prefixEnd } from '../../../src/base/bytes.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { formatPageCursor, resumeScan } from '../../../src/server/service/scan/cursor.ts';
import type { PageOutcome } from '../../../src/server/service/scan/page.ts';
import type { ScanQuery } from '../../../src/server/service/scan/merge.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { put } from '../../core/kv/partition.ts';
import { poolThreads } from '../../tools/simulator/world/machine/processor.ts';
import { Nodes, type NodesOptions } from './world.ts';

async function start(settings: NodesOptions['settings'] = {}) {
  const nodes = await Nodes.start({ partitions: 3, settings });
  const node = nodes.node('n1');
  const [kv, { backend }] = [node.kv()!, node.servicePorts()!];
  const begin = <T>(work: Promise<T>): Promise<T> => (nodes.world.scheduler.maySettlePromises(), node.counted(work));
  const done = async <T>(work: Promise<T>): Promise<T> => (await nodes.done(begin(work), 60_000)).outcome;
  const page = (query: ScanQuery, limit = 100, timeoutMs = 5000): Promise<PageOutcome> => {
    const memory = new RequestMemory(kv.memory);
    const reading = kv.scanPage({ query, limit, mayBeEmpty: true }, clientContext(timeoutMs), memory);
    return reading.finally(() => memory.finish(0));
  };
  const write = (operations: readonly Operation[]) =>
    done(kv.batch(operations, clientContext(5000), new RequestMemory(kv.memory)));
  /** Locks a key for 15 s, for a transaction whose coordinator never returns. */
  const lock = async (text: string): Promise<void> => {
    const partition = backend.partitionOf(Buffer.from(text));
    const body = encodeCommand({
      type: 'two_phase',
      step: 'prepare',
      id: { home: partition, revision: 0 },
      timeoutMs: 15_000,
      readBytesMax: 0,
      waits: false,
      failsEarly: false,
      request: undefined,
      share: { type: 'transaction', compare: [], then: [put(text, 'new')], otherwise: [] },
    });
    const options = { route: 'forward', deadlineAt: nodes.now() + 5000, hops: 0 } as const;
    await done(node.execute({ type: 'write', partition, body }, options));
  };
  return { nodes, kv, begin, done, page, write, lock };
}

function queryOf(prefix: string, more: Partial<ScanQuery> = {}): ScanQuery {
  const from = Buffer.from(prefix);
  return { from, to: prefixEnd(from), reverse: false, keysOnly: false, ...more };
}

function shown(outcome: PageOutcome): string {
  if (outcome.type !== 'page') return outcome.type === 'failed' ? outcome.outcome.type : outcome.code;
  return outcome.items.map(({ key, folder }) => Buffer.from(folder ?? key).toString()).join(' ');
}

test('a full page takes no further read to learn that more keys follow', async () => {
  const { nodes, done, page, write } = await start({ limits: { scanPieceKeysMax: 4 } });
  await write(Array.from({ length: 8 }, (_, number) => put(`{t}${number}`, 'v')));
  const reads = vi.spyOn(nodes.node('n1').servicePorts()!.backend, 'readShared');
  expect(await done(page(queryOf('{t}'), 4))).toMatchObject({ items: { length: 4 }, more: true });
  expect(reads).toHaveBeenCalledOnce();
  expect(await done(page(queryOf('{t}'), 8))).toMatchObject({ items: { length: 8 }, more: false });
});

describe('a scan over many expired keys', () => {
  const folding = { delimiter: Buffer.from('/'), prefixBytes: 2 };
  const expiring = Array.from({ length: 600 }, (_, n) => put(`k/b/m${n}`, 'v', { ttlMs: 2000 }));
  /** The sweeper is too slow to matter, and each read passes two keys. */
  const state = { sweepItemsMax: 2, sweepItemsUnhurried: 1, sweepPercent: 1 };

  test.each([
    ['keys', {}, 'k/a k/b/z k/c'],
    ['keys in reverse', { reverse: true }, 'k/c k/b/z k/a'],
    ['folders', { folding }, 'k/a k/b/ k/c'],
  ])('lists all %s in pages that end in time', async (_, more, expected) => {
    const { nodes, done, page, write } = await start({ state });
    await write([...expiring, ...['k/a', 'k/b/z', 'k/c'].map((key) => put(key, 'v'))]);
    await nodes.run(2100);
    const whole = queryOf('k/', more);
    const pages: string[] = [];
    for (let query: ScanQuery | undefined = whole; query !== undefined;) {
      const outcome: PageOutcome = await done(page(query, 100, 100));
      pages.push(shown(outcome));
      const cursor: string | undefined = outcome.type === 'page' ? formatPageCursor(whole, outcome) : undefined;
      query = cursor === undefined ? undefined : (resumeScan(whole, cursor) as ScanQuery);
    }
    expect(pages.filter((one) => one !== '').join(' ')).toBe(expected);
    expect(pages).toContain('');
  });

  test('does not blame the leader if committing the time takes too long', async () => {
    const { nodes, done, page, write } = await start({ state });
    await write(expiring);
    await nodes.run(2100);
    for (const { nodeId } of nodes.all) nodes.slow.add(nodeId);
    expect(shown(await done(page(queryOf('k/'), 100, 80)))).toMatch(/^(overloaded)?$/);
  });
});

describe('a stalled lock', () => {
  test.each(['k/', '{k}/'])('in %s holds up only the pages that include its key', async (prefix) => {
    const { done, page, write, lock } = await start();
    await write([1, 2, 3, 4, 5].map((n) => put(`${prefix}${n}`, 'v')));
    await lock(`${prefix}3`);
    expect(shown(await done(page(queryOf(prefix), 2)))).toBe(`${prefix}1 ${prefix}2`);
    expect(shown(await done(page(queryOf(prefix, { reverse: true }), 2)))).toBe(`${prefix}5 ${prefix}4`);
    expect(shown(await done(page(queryOf(prefix), 3)))).toBe('conflict');
  });

  test('makes its scans hold neither read slots nor memory', async () => {
    const { nodes, kv, begin, done, page, write, lock } = await start();
    await write([put('other', 'v'), ...[1, 2, 3, 4, 5, 6].map((n) => put(`k/${n}`, 'v'.repeat(100_000)))]);
    await lock('k/4');
    const { availableBytes } = kv.memory;
    const waiting = Array.from({ length: poolThreads }, () => begin(page(queryOf('k/'))));
    await nodes.run(2000);
    expect(kv.memory.availableBytes).toBe(availableBytes);
    expect(shown(await done(page(queryOf('other'))))).toBe('other');
    expect((await done(Promise.all(waiting))).map(shown)).toEqual(Array(poolThreads).fill('conflict'));
  });

  test('delays a page and a stream until it is released, and they list each key once', async () => {
    const { kv, done, page, write, lock } = await start();
    await write([1, 2, 3, 4, 5].map((n) => put(`k/${n}`, 'v')));
    await lock('k/3');
    const streamed = async (): Promise<string> => {
      const request = { query: queryOf('k/'), limit: undefined };
      const stream = kv.scanStream(request, clientContext(30_000), new RequestMemory(kv.memory));
      const keys: string[] = [];
      for await (const event of stream.type === 'stream' ? stream.events : []) {
        if (event.type === 'items') keys.push(...event.items.map(({ key }) => Buffer.from(key).toString()));
      }
      return keys.join(' ');
    };
    const both = Promise.all([page(queryOf('k/'), 100, 30_000).then(shown), streamed()]);
    expect(await done(both)).toEqual(['k/1 k/2 k/3 k/4 k/5', 'k/1 k/2 k/3 k/4 k/5']);
  });
});

test('a burst of scans completes, however few may read at once', async () => {
  const { done, page, write } = await start();
  await write([put('k/1', 'v')]);
  const pages = await done(Promise.all(Array.from({ length: 100 }, () => page(queryOf('k/')))));
  expect(new Set(pages.map(shown))).toEqual(new Set(['k/1']));
});
