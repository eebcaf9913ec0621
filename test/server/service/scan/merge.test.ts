/** A scan's merge yields every key once and in order, for any page sizes. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { prefixEnd } from '../../../../src/base/bytes.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import { KeyHeap } from '../../../../src/server/service/scan/key-heap.ts';
import {
  scan,
  ScanFailure,
  type ScanPorts,
  type ScanProgress,
  type ScanQuery,
} from '../../../../src/server/service/scan/merge.ts';
import type { KeyRange, RangePage } from '../../../../src/core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Term } from '../../../../src/core/raft/types.ts';

const all: ScanQuery = { from: Buffer.alloc(0), to: undefined, reverse: false, keysOnly: false };
const limits = { scanBytesMax: 1e9, scanPieceKeysMax: 1000, scanPiecesAtOnce: 4, contentTypeBytesMax: 255 };

interface World {
  readonly parts: readonly (readonly string[])[];
  /** Of each piece that is asked for: how many keys come at most, 0 too. */
  readonly sizes?: () => number;
}

class Store implements ScanPorts {
  readonly limits = limits;
  frameBytesMax = 1e9;
  readonly asked: { readonly partition: PartitionId; readonly range: KeyRange }[] = [];
  readonly #world: World;
  underWay = 0;
  mostUnderWay = 0;
  broken: KvOutcome | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  get partitions(): readonly PartitionId[] {
    return this.#world.parts.map((_, i) => (i + 1) as PartitionId);
  }

  async read(partition: PartitionId, range: KeyRange): Promise<KvOutcome> {
    this.asked.push({ partition, range });
    this.underWay += 1;
    this.mostUnderWay = Math.max(this.mostUnderWay, this.underWay);
    await Promise.resolve();
    this.underWay -= 1;
    if (this.broken !== undefined) return this.broken;
    const { from, to, reverse, limit } = range;
    const within = (this.#world.parts[partition - 1] ?? [])
      .map((key) => Buffer.from(key))
      .filter((key) => Buffer.compare(key, from) >= 0 && (to === undefined || Buffer.compare(key, to) < 0))
      .sort((one, other) => Buffer.compare(one, other));
    if (reverse) within.reverse();
    const size = this.#world.sizes?.() ?? Infinity;
    // A page may be empty and still advance, if all its keys had expired.
    const keys = within.slice(0, Math.min(limit, Math.max(size, 1)));
    const values = (size === 0 ? [] : keys).map((key) => ({ key, record: recordOf(key) }));
    const taken = size === 0 ? keys : values.map(({ key }) => key);
    const moreAfter = within.length > taken.length ? taken.at(-1) : undefined;
    if (size === 0) for (const key of taken) this.due.add(key.toString());
    const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
    return { type: 'values', origin, page: { values, moreAfter }, logTime: 1 };
  }

  /** Passed over as due. */
  readonly due = new Set<string>();
}

function recordOf(key: Buffer) {
  return { value: key, contentType: '', revision: 1, generation: 1, expiresAt: 0 };
}

async function keysOf(store: Store, query: Partial<ScanQuery> = {}, wanted?: number): Promise<string[]> {
  const keys: string[] = [];
  for await (const found of scan({ ...all, ...query }, store, wanted)) {
    for (const { key } of found) keys.push(Buffer.from(key).toString());
  }
  return keys;
}

const byBytes = (one: string, other: string): number => Buffer.compare(Buffer.from(one), Buffer.from(other));
const key = fc.string({ unit: fc.constantFrom('a', 'b', 'é', '\u0000', '🚢'), minLength: 1, maxLength: 4 });

describe('a scan', () => {
  test('yields every key of every partition once, in byte order, for any page size', async () => {
    await fc.assert(
      fc.property(
        fc.uniqueArray(key, { maxLength: 60 }),
        fc.integer({ min: 1, max: 9 }),
        fc.boolean(),
        fc.array(fc.integer({ min: 0, max: 5 }), { minLength: 1, maxLength: 20 }),
        fc.option(fc.tuple(key, key), { nil: undefined }),
        async (keys, partitions, reverse, sizes, bounds) => {
          const parts = Array.from({ length: partitions }, (_, i) =>
            keys.filter((_key, k) => (k * 7) % partitions === i),
          );
          let asked = 0;
          const store = new Store({ parts, sizes: () => sizes[asked++ % sizes.length] ?? 1 });
          const [from, to] =
            bounds === undefined ? [Buffer.alloc(0), undefined] : bounds.map((one) => Buffer.from(one));
          const found = await keysOf(store, { from: from, to, reverse }, 5);
          const expected = keys
            .filter(
              (one) => byBytes(one, from.toString()) >= 0 && (to === undefined || byBytes(one, to.toString()) < 0),
            )
            .filter((one) => !store.due.has(one))
            .sort(byBytes);
          expect(found).toEqual(reverse ? expected.reverse() : expected);
        },
      ),
      { numRuns: 300 },
    );
  });

  // A split's parent keeps the moved rows for a while, and an empty page of it may end at one of them.
  describe.each([false, true])("with a gap at another partition's key (reverse: %s)", (reverse) => {
    const key = Buffer.from('k');

    /** What the caller learns, in order, if the child's first page is `childPage`. */
    async function stepsOf(partitions: readonly number[], childPage: RangePage): Promise<string[]> {
      const pages = new Map<number, RangePage[]>([
        [1, [{ values: [], moreAfter: key }]],
        [2, [childPage]],
      ]);
      const read = (partition: PartitionId): Promise<KvOutcome> => {
        const page = pages.get(partition)?.shift() ?? { values: [], moreAfter: undefined };
        const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
        return Promise.resolve({ type: 'values', origin, page, logTime: 1 });
      };
      const ports = { partitions: partitions as PartitionId[], read, limits, frameBytesMax: 1e9 };
      const progress: ScanProgress = {};
      const steps: string[] = [];
      for await (const items of scan({ ...all, reverse }, ports, Infinity, progress)) {
        steps.push(...items.map(() => 'delivered'), ...(progress.passed === undefined ? [] : ['passed']));
      }
      return progress.lock === undefined ? steps : [...steps, 'locked'];
    }

    test.each([[[1, 2]], [[2, 1]]])('passes it only once it is delivered, in the order %j', async (partitions) => {
      const page = { values: [{ key, record: recordOf(key) }], moreAfter: undefined };
      expect(await stepsOf(partitions, page)).toEqual(['delivered', 'passed']);
    });

    test.each([[[1, 2]], [[2, 1]]])('does not pass it while it is locked, in the order %j', async (partitions) => {
      expect(await stepsOf(partitions, { values: [], moreAfter: undefined, lockedAt: key })).toEqual(['locked']);
    });
  });

  test('asks no partition for much more than its share of the limit', async () => {
    const parts = Array.from({ length: 10 }, (_, p) =>
      Array.from({ length: 500 }, (_key, i) => `${String(i).padStart(4, '0')}-${p}`),
    );
    const store = new Store({ parts });
    const keys: string[] = [];
    for await (const found of scan(all, store, 101)) {
      keys.push(...found.map(({ key }) => Buffer.from(key).toString()));
      if (keys.length >= 101) break;
    }
    expect(keys[100]).toBe('0010-0');
    expect(store.asked.length).toBe(10);
    expect(Math.max(...store.asked.map(({ range }) => range.limit))).toBe(21);
    expect(store.mostUnderWay).toBe(4);
  });

  test('asks for no more than fits in a peer response', async () => {
    const store = new Store({ parts: [['a']] });
    store.frameBytesMax = 100_000;
    await keysOf(store);
    expect(store.asked.map(({ range }) => [range.limit, range.bytesMax])).toEqual([[78, 50_000]]);
  });

  test('reads ahead in partitions that are low when one runs dry', async () => {
    const parts = Array.from({ length: 4 }, (_, p) =>
      Array.from({ length: 400 }, (_key, i) => `${String(i).padStart(4, '0')}-${p}`),
    );
    const store = new Store({ parts });
    store.limits.scanPieceKeysMax = 50;
    try {
      expect(await keysOf(store)).toHaveLength(1600);
      expect(store.asked).toHaveLength(32);
      expect(store.mostUnderWay).toBe(4);
    } finally {
      store.limits.scanPieceKeysMax = 1000;
    }
  });

  test('sends no request for an empty range', async () => {
    const store = new Store({ parts: [['a']] });
    expect(await keysOf(store, { from: Buffer.from('b'), to: Buffer.from('a') })).toEqual([]);
    expect(await keysOf(store, { from: Buffer.from('a'), to: Buffer.from('a') })).toEqual([]);
    expect(store.asked).toEqual([]);
  });

  test('fails with the outcome of the partition that failed', async () => {
    const store = new Store({ parts: [['a'], ['b']] });
    const outcome: KvOutcome = { type: 'no_leader', partition: 2 as PartitionId, detail: 'nobody' };
    store.broken = outcome;
    const failure: unknown = await keysOf(store).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(ScanFailure);
    expect((failure as ScanFailure).outcome).toEqual(outcome);
  });
});

test('a heap returns its items in sorted order', async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 3 })), fc.boolean(), (keys, reverse) => {
      const heap = new KeyHeap<{ readonly key: Uint8Array }>(reverse);
      for (const one of keys) heap.push({ key: one });
      const popped = keys.map(() => Buffer.from(heap.pop()?.key ?? []).toString('hex'));
      const sorted = keys.map((one) => Buffer.from(one).toString('hex')).sort();
      expect(popped).toEqual(reverse ? sorted.reverse() : sorted);
      expect(heap.pop()).toBeUndefined();
    }),
  );
});

test.each([
  ['61', '62'],
  ['61ff', '62'],
  ['00', '01'],
  ['ff', undefined],
  ['', undefined],
  ['fffe', 'ffff'],
])('the keys that begin with %s end before %s', (prefix, end) => {
  expect(prefixEnd(Buffer.from(prefix, 'hex'))?.toString('hex')).toBe(end);
});
