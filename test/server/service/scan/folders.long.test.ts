/** Scans with a delimiter or a tag, from the service down to the range reads of each partition. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { prefixEnd, Scratch } from '../../../../src/base/bytes.ts';
import { keyHash, throughTag } from '../../../../src/core/kv/key-hash.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { anonymous } from '../../../../src/server/service/access.ts';
import { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import { formatScanCursor, resumeScan } from '../../../../src/server/service/scan/cursor.ts';
import type { ScanQuery } from '../../../../src/server/service/scan/merge.ts';
import type { DatabaseReader, DatabaseRecord, ScanRange } from '../../../../src/storage/database.ts';
import { valueKey } from '../../../../src/storage/format/keys.ts';
import { putRecord } from '../../../../src/storage/format/sealing.ts';
import { encodeValue } from '../../../../src/storage/format/value-record.ts';
import { readRange, type StagedValue } from '../../../../src/storage/state/range-read.ts';
import { FakeNode, localOrigin } from '../../http/fake-node.ts';

/** A key is durable, only staged, or durable and then deleted or expired. */
type State = 'stored' | 'staged' | 'deleted' | 'expired';

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const context = { principal: anonymous, timeoutMs: undefined, idempotencyKey: undefined };

/** Partitions over sorted lists. It counts what is read from them. */
class Cluster {
  readonly counts = { requests: 0, records: 0 };
  /** The time that reading one record takes. */
  recordMs = 0;
  readonly #node = new FakeNode();
  readonly #stored = new Map<PartitionId, DatabaseRecord[]>();
  readonly #staged = new Map<PartitionId, StagedValue[]>();

  constructor(keys: Iterable<readonly [string, State]>, { partitions = 16 } = {}) {
    const ids = Array.from({ length: partitions }, (_, i) => (i + 1) as PartitionId);
    for (const id of ids) for (const lists of [this.#stored, this.#staged]) lists.set(id, []);
    this.#node.partitions = () => ids;
    this.#node.placement = (key) => (keyHash(key) % partitions) + 1;
    const scratch = new Scratch();
    for (const [name, state] of keys) this.#add(bytes(name), state, scratch);
    for (const records of this.#stored.values()) records.sort(([one], [other]) => one.compare(other));
    this.#node.nowMs = () => this.counts.records * this.recordMs;
    this.#node.execute = async (request, { deadlineAt }) => {
      if (request.type !== 'range') throw new Error('a scan only reads ranges');
      this.counts.requests += 1;
      const { partition } = request;
      const range = { ...request.range, expiredBy: 2, expiredMax: 2 };
      const source = {
        partition,
        area: 0,
        database: this.#reader(partition),
        staged: this.#staged.get(partition) ?? [],
      } as const;
      const page = await readRange(source, range);
      if (this.#node.nowMs() > deadlineAt) return { type: 'no_leader', partition, detail: 'timed out' };
      return { type: 'values', origin: localOrigin, page, logTime: 2 };
    };
  }

  /** The keys and folders of all pages, or of the first `pages`. */
  async list(whole: ScanQuery, limit: number, { pages = Infinity, limits = {} } = {}): Promise<string[]> {
    const kv = this.#node.service({ ...defaults, limits: { ...defaults.limits, ...limits } });
    const names: string[] = [];
    for (let query = whole, read = 1; ; read += 1) {
      const page = await kv.scanPage({ query, limit }, context, new RequestMemory(kv.memory));
      if (page.type !== 'page') throw new Error(`the scan failed: ${JSON.stringify(page)}`);
      const found = page.items.map(({ key, folder }) => Buffer.from(folder ?? key));
      names.push(...found.map((name) => name.toString('latin1')));
      if (!page.more || read === pages) return names;
      if (this.recordMs === 0) expect(found).toHaveLength(limit);
      query = resumeScan(whole, formatScanCursor(whole, found.at(-1) as Buffer)) as ScanQuery;
    }
  }

  #add(key: Buffer, state: State, scratch: Scratch): void {
    const partition = this.#node.partitionOf(key);
    const record = { value: key, contentType: '', revision: 1, generation: 1, expiresAt: state === 'expired' ? 1 : 0 };
    if (state === 'staged') return void this.#staged.get(partition)?.push([key, record]);
    if (state === 'deleted') this.#staged.get(partition)?.push([key, undefined]);
    const put = (_: Buffer, value: Buffer): void => {
      this.#stored.get(partition)?.push([valueKey(partition, 0, key), Buffer.from(value)]);
    };
    putRecord(
      { put, delete: () => undefined, write: () => Promise.resolve() },
      encodeValue(scratch, partition, 0, key, record),
    );
  }

  #reader(partition: PartitionId): DatabaseReader {
    const { counts } = this;
    const records = this.#stored.get(partition) ?? [];
    async function* scanChunks({ from, to, reverse, limit = Infinity }: ScanRange): AsyncGenerator<DatabaseRecord[]> {
      const within = records.filter(([key]) => key.compare(from) >= 0 && key.compare(to) <= 0);
      for (const record of (reverse === true ? within.reverse() : within).slice(0, limit)) {
        counts.records += 1;
        yield [await Promise.resolve(record)];
      }
    }
    return { scanChunks } as unknown as DatabaseReader;
  }
}

function queryOf(prefix: string, delimiter: string | undefined, reverse = false): ScanQuery {
  const folding = delimiter === undefined ? undefined : { delimiter: bytes(delimiter), prefixBytes: prefix.length };
  return { from: bytes(prefix), to: prefixEnd(bytes(prefix)), reverse, keysOnly: false, folding };
}

const text = (minLength: number, maxLength: number): fc.Arbitrary<string> =>
  fc.string({ unit: fc.constantFrom('a', '/', '0', '\x00', '\xff'), minLength, maxLength });

describe('a scan with a delimiter', () => {
  test('lists what a model lists, for any paging and with nodes that ignore the delimiter', async () => {
    const state = fc.constantFrom<State>('stored', 'stored', 'staged', 'deleted', 'expired');
    const cases = fc.record({
      keys: fc.uniqueArray(fc.tuple(text(1, 5), state), { selector: ([key]) => key, maxLength: 120, size: 'max' }),
      prefix: text(0, 1),
      start: text(0, 2),
      delimiter: text(1, 2),
      reverse: fc.boolean(),
      limit: fc.integer({ min: 1, max: 12 }),
      partitions: fc.integer({ min: 1, max: 4 }),
      scanPieceKeysMax: fc.constantFrom(1, 2, 1000),
    });
    const property = fc.property(cases, async ({ keys, prefix, start, delimiter, reverse, limit, ...shape }) => {
      const names = keys
        .filter(([key, is]) => (is === 'stored' || is === 'staged') && key.startsWith(prefix) && key >= prefix + start)
        .map(([key]) => {
          const at = key.indexOf(delimiter, prefix.length);
          return at === -1 ? key : key.slice(0, at + delimiter.length);
        });
      const expected = [...new Set(names)].sort();
      const query = { ...queryOf(prefix, delimiter, reverse), from: bytes(prefix + start) };
      const limits = { scanPieceKeysMax: shape.scanPieceKeysMax };
      const found = await new Cluster(keys, shape).list(query, limit, { limits });
      expect(found).toEqual(reverse ? expected.reverse() : expected);
    });
    await fc.assert(property, { numRuns: 600 });
  });

  const tree = (folders: number, keys: number): [string, State][] =>
    Array.from({ length: folders * keys }, (_, i) => [`t/${1000 + (i % folders)}/${i}`, 'stored']);

  test.each([false, true])('skips the keys of a folder (reverse: %s)', async (reverse) => {
    const cluster = new Cluster(tree(5, 2000));
    expect(await cluster.list(queryOf('t/', '/', reverse), 100)).toHaveLength(5);
    expect(cluster.counts).toEqual({ requests: 16, records: 16 * 5 * 2 });
  });

  test('reads a page of many large folders in two requests to each partition', async () => {
    const cluster = new Cluster(tree(150, 100), { partitions: 8 });
    expect(await cluster.list(queryOf('t/', '/'), 100, { pages: 1 })).toHaveLength(100);
    expect(cluster.counts.requests).toBe(2 * 8);
    expect(cluster.counts.records).toBeLessThan(8 * 100 * 3);
  });

  test.each([false, true])(
    'ends a page of folders early rather than miss the deadline (reverse: %s)',
    async (reverse) => {
      const cluster = new Cluster(tree(600, 3), { partitions: 1 });
      // A folder takes two records, so all of them take twice the timeout.
      cluster.recordMs = (2 * defaults.limits.requestTimeoutMsDefault) / (600 * 2);
      const names = Array.from({ length: 600 }, (_, i) => `t/${1000 + i}/`);
      expect(await cluster.list(queryOf('t/', '/', reverse), 10_000)).toEqual(reverse ? names.reverse() : names);
    },
  );
});

describe('a range within one tag', () => {
  test.each([
    ['c/{7}', 1, ['c/{7}/a', 'c/{7}/b']],
    ['c/{7}/b', 1, ['c/{7}/b']],
    ['c/{7', 16, ['c/{77}/a', 'c/{7}/a', 'c/{7}/b']],
    ['c/{}', 16, ['c/{}/a', 'c/{}/b']],
  ])('the prefix %s is read from %i partitions', async (prefix, requests, expected) => {
    const cluster = new Cluster(['c/{7}/a', 'c/{7}/b', 'c/{77}/a', 'c/{}/a', 'c/{}/b'].map((key) => [key, 'stored']));
    expect(await cluster.list(queryOf(prefix, undefined), 100)).toEqual(expected);
    expect(cluster.counts.requests).toBe(requests);
  });

  test('a range that only starts within a tag is read from all partitions', async () => {
    const cluster = new Cluster(['{a}1', '{b}1', '{c}1'].map((key) => [key, 'stored']));
    expect(await cluster.list({ ...queryOf('{a}', undefined), to: bytes('{c') }, 100)).toEqual(['{a}1', '{b}1']);
  });

  test('all keys that continue a tagged prefix have its hash', async () => {
    const part = fc.string({ unit: fc.constantFrom('a', 'b', '{', '}'), maxLength: 7 });
    const property = fc.property(part, part, (key, suffix) => {
      const tagged = throughTag(bytes(key));
      if (tagged !== undefined) expect(keyHash(Buffer.concat([tagged, bytes(suffix)]))).toBe(keyHash(bytes(key)));
    });
    await fc.assert(property, { numRuns: 2000 });
  });
});
