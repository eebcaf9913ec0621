/** Observing LevelDB's compaction cycle, and starting a compaction early. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { indexKey, nodePartition, RecordKind, valueKey } from '../../../src/storage/format/keys.ts';
import { openLevelDatabase, type LevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { CompactionCycle } from '../../../src/storage/leveldb/compaction-cycle.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';
import { LevelModel } from '../level-model.ts';

class World {
  readonly level: LevelModel;
  readonly cycle: CompactionCycle;
  batches = 0;
  /** The batch count at which each compaction began. */
  readonly began: number[] = [];

  /** Ten batches fill a memtable, and forty a cycle. */
  constructor(mergeBatches = 12) {
    this.level = new LevelModel({ memtableBytes: 100, mergeBatches });
    this.cycle = new CompactionCycle({ database: this.level, onFailure: (error) => expect.unreachable(String(error)) });
    this.cycle.onBegan(() => this.began.push(this.batches));
  }

  async write(batches: number): Promise<void> {
    for (let i = 0; i < batches; i += 1) {
      this.cycle.wrote(10);
      this.level.write(10);
      this.batches += 1;
      for (let hops = 0; hops < 4; hops += 1) await Promise.resolve();
    }
  }
}

describe('a compaction', () => {
  test('is detected at the next batch, and the cycle position is known from the second one on', async () => {
    const world = new World();
    await world.write(79);
    expect(world.began).toEqual([40]);
    expect(world.cycle.position()).toBeUndefined();
    await world.write(12);
    expect(world.began).toEqual([40, 80]);
    expect(world.cycle.position()).toBeCloseTo(10 / 40);
    await world.write(20);
    expect(world.cycle.position()).toBeCloseTo(30 / 40);
  });

  test.each([
    ['though it is over before the next batch', 0],
    ['that lasts until the next one is due', 41],
  ])('is counted %s', async (_, mergeBatches) => {
    const world = new World(mergeBatches);
    await world.write(250);
    expect(world.began.length).toBeGreaterThanOrEqual(5);
    const apart = world.began.slice(1).map((at, i) => at - (world.began[i] as number));
    for (const batches of apart) expect(Math.abs(batches - 40)).toBeLessThanOrEqual(10);
  });

  test('starts early once on request, and the next follows a full cycle later', async () => {
    const world = new World();
    await world.write(81);
    world.cycle.compactEarlyAt(0.5);
    await world.write(200);
    expect(world.began).toEqual([40, 80, 100, 140, 180, 220, 260]);
    expect(world.level.earlyMerges).toBe(1);
  });
});

test('a failed early compaction is reported, and stopping waits for it', async () => {
  const failures: unknown[] = [];
  let tables = 0;
  let fail: (error: Error) => void = () => undefined;
  const compactLevel0 = (): Promise<void> => new Promise((_, reject) => (fail = reject));
  const cycle = new CompactionCycle({
    database: { level0Tables: () => tables, compactLevel0 },
    onFailure: (error) => failures.push(error),
  });
  for (tables of [4, 0, 1, 2, 3, 4, 0, 1, 2]) {
    cycle.wrote(10);
    if (tables === 4) cycle.compactEarlyAt(0.5);
  }
  let isStopped = false;
  const stopping = cycle.stop().then(() => (isStopped = true));
  await new Promise(setImmediate);
  expect(isStopped).toBe(false);
  const error = new Error('no space');
  fail(error);
  await stopping;
  expect(failures).toEqual([error]);
});

describe('LevelDB', () => {
  let root: string;
  let database: LevelDatabase;
  let cycle: CompactionCycle;
  let written: number;
  /** The number of level-0 tables when each compaction began. */
  let waiting: number[];

  beforeEach(async () => {
    root = temporaryDirectory();
    const config = { ...testConfig, writeBufferBytes: 64 * 1024, sync: false };
    const onFailure = (error: unknown): void => expect.unreachable(String(error));
    const after = (): (() => void) => () => undefined;
    const directory = path.join(root, 'state');
    database = await openLevelDatabase({ directory, config, mayCreate: true, after, onFailure });
    cycle = new CompactionCycle({ database, onFailure });
    written = 0;
    waiting = [];
    cycle.onBegan(() => waiting.push(database.level0Tables()));
  });

  afterEach(async () => {
    await cycle.stop();
    await database.close();
    fs.rmSync(root, { recursive: true });
  });

  /** Resembles a state batch: one group's values, the state headers and a sequence record. */
  const write = async (): Promise<void> => {
    written += 1;
    cycle.wrote(4096);
    const batch = database.batch();
    const partition = (40 + (written % 3)) as PartitionId;
    batch.put(valueKey(partition, 0, Buffer.from(`key ${written}`)), Buffer.alloc(4000, written));
    batch.put(indexKey(nodePartition, RecordKind.stateHeaders, 1), Buffer.from(`states ${written}`));
    batch.put(indexKey(nodePartition, RecordKind.batchSequence, written), Buffer.from(`batch ${written}`));
    await batch.write();
  };

  test('compacts all level-0 tables, whichever groups were written to', async () => {
    while (cycle.position() === undefined) await write();
    while (database.level0Tables() > 0) await write();
    // The measured length of a cycle depends on LevelDB's background thread, so count tables instead.
    while (database.level0Tables() < 2) await write();
    const before = waiting.length;
    cycle.compactEarlyAt(cycle.position()!);
    while (waiting.length === before) await write();
    expect(waiting.at(-1)).toBeGreaterThan(0);
    expect(waiting.at(-1)).toBeLessThan(4);
    await vi.waitFor(() => expect(database.level0Tables()).toBe(0), 30_000);
  });

  test('finishes a requested compaction despite concurrent writes', async () => {
    while (written < 2000) await write();
    const merge = { hasEnded: false };
    const ending = database.compactLevel0().then(() => (merge.hasEnded = true));
    const before = written;
    while (!merge.hasEnded && written < before + 4000) await write();
    expect(merge.hasEnded).toBe(true);
    await ending;
  });
});
