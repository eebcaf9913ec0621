/** One group's values on a database in memory, for the tests of the key index and the counts. */
import { vi } from 'vitest';
import { Scratch } from '../../../src/base/bytes.ts';
import type { ValuePage, ValueRange } from '../../../src/core/ports/storage.ts';
import type { StateDatabase } from '../../../src/storage/database.ts';
import type { Area } from '../../../src/storage/format/keys.ts';
import { MemoryDatabase } from '../../tools/simulator/memory-storage.ts';
import { CountsBudget } from '../../../src/storage/state/counts-budget.ts';
import { GroupValues, type StagedValues, type ValueWrite } from '../../../src/storage/state/group-values.ts';
import { HeaderCache } from '../../../src/storage/state/header-cache.ts';
import { afterAllNames, KeyIndexBudget } from '../../../src/storage/state/key-index.ts';
import { readRange } from '../../../src/storage/state/range-read.ts';
import { StatePrefetcher } from '../../../src/storage/state/prefetcher.ts';
import { ValueCache } from '../../../src/storage/state/value-cache.ts';
import { p1, record } from '../building.ts';

export const prefetcher = new StatePrefetcher(undefined, () => undefined);
export const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
export const all: ValueRange = {
  from: bytes(''),
  to: undefined,
  reverse: false,
  limit: 1000,
  bytesMax: 1e9,
  keysOnly: false,
  expiredBy: 0,
  expiredMax: 100,
};
export const between = (from: string, to: string): Partial<ValueRange> => ({ from: bytes(from), to: bytes(to) });
export const keysOf = ({ values }: ValuePage): string[] => values.map(({ key }) => Buffer.from(key).toString('latin1'));
export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, number) => `${prefix}${String(number).padStart(4, '0')}`);

/** One group's values, whose flushes and snapshot installs the test drives. */
export class Group {
  readonly database: StateDatabase = new MemoryDatabase(new Map(), true);
  readonly scanned = vi.spyOn(this.database, 'scanChunks');
  readonly snapshots = vi.spyOn(this.database, 'snapshot');
  readonly budget: KeyIndexBudget;
  readonly headers: HeaderCache;
  readonly upkeep = { insertedKeys: 0, requestDividing: () => void (this.isCoarse = true) };
  isCoarse = false;
  /** What the scans of the database have returned. */
  readonly fetched = { keys: 0, values: 0 };
  readonly values: GroupValues;
  #area: Area = 0;
  #staged: StagedValues[] = [];
  #ordinal = 0;

  constructor({
    isEmpty = true,
    indexBytes = 1 << 20,
    countBytes = 1 << 20,
    headerBytes = 1 << 16,
    valueBytes = 0,
  } = {}) {
    this.budget = new KeyIndexBudget(indexBytes);
    this.headers = new HeaderCache(headerBytes, [1, 2]);
    const caches = {
      headers: this.headers,
      values: new ValueCache(valueBytes),
      keys: this.budget,
      counts: new CountsBudget(countBytes),
      upkeep: this.upkeep,
      prefetcher,
    };
    this.values = new GroupValues(this.database, { partition: p1, area: 0 }, caches, isEmpty);
    const { database, fetched } = this;
    this.scanned.mockImplementation(async function* (range) {
      for await (const chunk of MemoryDatabase.prototype.scanChunks.call(database, range)) {
        fetched.keys += chunk.length;
        if (range.keysOnly !== true) fetched.values += chunk.length;
        yield range.keysOnly === true ? chunk.map(([key]) => [key, Buffer.alloc(0)] as const) : chunk;
      }
    });
  }

  put(keys: readonly string[], { value = 'v', expiresAt = 0 } = {}): void {
    for (const key of keys) {
      const stored = { ...record(value, this.#ordinal + 1), expiresAt };
      this.#stage({ type: 'put', key: bytes(key), record: stored, expiresBefore: 0 });
    }
  }

  delete(keys: readonly string[]): void {
    for (const key of keys) this.#stage({ type: 'delete', key: bytes(key), expiresBefore: 0 });
  }

  /** Makes the oldest staged writes durable. */
  async flush(count = Infinity): Promise<void> {
    const changes = this.#staged.splice(0, count);
    const batch = this.database.batch();
    for (const change of changes) this.values.encode(change, changes.at(-1)!.ordinal, batch, new Scratch());
    await batch.write();
    for (const change of changes) this.values.durable(change);
  }

  /** Replaces the state with one that has these keys. */
  async install(keys: readonly string[]): Promise<void> {
    const area = (1 - this.#area) as Area;
    const caches = {
      headers: new HeaderCache(0, [1, 2]),
      values: new ValueCache(0),
      keys: new KeyIndexBudget(0),
      counts: new CountsBudget(0),
      upkeep: this.upkeep,
      prefetcher,
    };
    const other = new GroupValues(this.database, { partition: p1, area }, caches, false);
    const writes: ValueWrite[] = [
      ...(await other.range({ ...all, limit: 1e6 })).values.map(
        ({ key }) => ({ type: 'delete', key, expiresBefore: 0 }) as const,
      ),
      ...keys.map((key) => ({ type: 'put', key: bytes(key), record: record('new'), expiresBefore: 0 }) as const),
    ];
    const batch = this.database.batch();
    other.encode({ ordinal: 1, area, writes, overlayKeys: [] }, 1, batch, new Scratch());
    await batch.write();
    this.values.install(area);
    [this.#area, this.#staged] = [area, []];
  }

  /** Runs a background pass without pauses. */
  pass(name: 'warm' | 'divide'): Promise<void> {
    return this.values.keys[name](() => Promise.resolve(256));
  }

  read(range: Partial<ValueRange> = {}): Promise<ValuePage> {
    return this.values.range({ ...all, ...range });
  }

  /** The same read without the index. */
  scan(range: Partial<ValueRange>): Promise<ValuePage> {
    const source = { database: this.database.snapshot(), partition: p1, area: this.#area };
    return readRange({ ...source, staged: this.values.staged({ from: '', to: afterAllNames }) }, { ...all, ...range });
  }

  /** Whether the read needs a database scan. */
  async scans(range: Partial<ValueRange> = {}): Promise<boolean> {
    const before = this.opened;
    await this.read(range);
    return this.opened > before;
  }

  /** The number of scans and snapshots so far. */
  get opened(): number {
    return this.scanned.mock.calls.length + this.snapshots.mock.calls.length;
  }

  async warm(range: Partial<ValueRange> = {}): Promise<void> {
    await this.read(range);
    await this.read(range);
  }

  #stage(write: ValueWrite): void {
    const ordinal = ++this.#ordinal;
    this.#staged.push({ ordinal, area: this.#area, writes: [write], overlayKeys: [this.values.stage(ordinal, write)] });
  }
}

export async function groupWith(
  keys: readonly string[],
  options?: ConstructorParameters<typeof Group>[0],
): Promise<Group> {
  const group = new Group(options);
  group.put(keys);
  await group.flush();
  return group;
}
