/** Ranges in which scans meet many tombstones are compacted, at a pace that leaves the disk to writes. */
import fs from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { StateDatabase } from '../../../src/storage/database.ts';
import { valueKey } from '../../../src/storage/format/keys.ts';
import { openLevelStore } from '../../../src/storage/leveldb/level-store.ts';
import { TombstoneCompactor } from '../../../src/storage/leveldb/tombstone-compactor.ts';
import { testConfig } from '../config.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { bytes, p1 } from '../building.ts';
import { temporaryDirectory } from '../directories.ts';

const key = (name: string): Buffer => valueKey(p1, 0, bytes(name));
const config = { ...testConfig, sync: false, compression: false };

function optionsOf(clock: VirtualClock) {
  const onFailure = (error: unknown): never => {
    throw error;
  };
  const after = (delayMs: number, run: () => void) => clock.after(delayMs, run);
  return { config, mayCreate: true, after, onFailure };
}

/** Leaves the records `a` and `z`, and between them keys that were put and deleted. */
async function churn(database: StateDatabase, keys: number): Promise<void> {
  const batch = database.batch();
  for (const name of ['a', 'z']) batch.put(key(name), bytes('v'));
  for (let n = 0; n < keys; n += 1) batch.put(key(`m${n}`), bytes('v'));
  for (let n = 0; n < keys; n += 1) batch.delete(key(`m${n}`));
  await batch.write();
}

async function scan(database: StateDatabase, from: string, to: string, reverse = false): Promise<void> {
  const snapshot = database.snapshot();
  for await (const piece of snapshot.scanChunks({ from: key(from), to: key(to), reverse })) expect(piece).toBeDefined();
  await snapshot.close();
}

describe('a store drops the tombstones', () => {
  test.each([
    ['that a scan meets in the memtable', 'm', 'n', false, false],
    ['that a scan meets after a restart', 'm', 'n', false, true],
    ['that follow the range of a scan', 'b', 'c', false, true],
    ['that precede the range of a reverse scan', 'x', 'y', true, true],
  ])('%s', async (_, from, to, reverse, restarts) => {
    const clock = new VirtualClock();
    const options = { ...optionsOf(clock), directory: temporaryDirectory(), trustedBefore: () => 0 };
    let { database } = await openLevelStore(options);
    onTestFinished(() => database.close().then(() => fs.rmSync(options.directory, { recursive: true })));
    await churn(database, 60_000);
    if (restarts) {
      await database.close();
      ({ database } = await openLevelStore(options));
    }
    await vi.waitFor(
      async () => {
        await scan(database, from, to, reverse);
        await clock.advance(1000);
        const tableBytes = await database.approximateBytes(key(''), key('zz'));
        expect(tableBytes > 0 && tableBytes < 200_000).toBe(true);
      },
      { timeout: 60_000 },
    );
    await database.close();
    ({ database } = await openLevelStore(options));
    expect([database.get(key('a')), database.get(key('z'))]).toEqual([bytes('v'), bytes('v')]);
  });
});

describe('a compaction', () => {
  /** Every scan is slow. The tables hold `tableBytes` per letter of a range, and compactions take a second. */
  function start(tableBytes: number) {
    const clock = new VirtualClock();
    const compacted: string[] = [];
    const load = { tables: 0, isPinned: false };
    let cleanThrough = 0;
    const letter = (one: Buffer): number => Math.min(one[6] ?? 0xff, 'z'.charCodeAt(0));
    const compactor = new TombstoneCompactor({
      ...optionsOf(clock),
      nowMs: () => clock.monotonicMs(),
      database: {
        scan: async function* () {
          yield await Promise.resolve([key('z'), bytes('')] as const);
        },
        approximateBytes: (from, to) =>
          Promise.resolve(tableBytes * Math.max(0, letter(to) - Math.max(cleanThrough, letter(from)))),
        level0Tables: () => load.tables,
        rewriteRange: (from, to) => {
          compacted.push(String.fromCharCode(letter(from), letter(to)));
          if (!load.isPinned) cleanThrough = letter(to);
          return new Promise((resolve) => clock.after(1000, resolve));
        },
      },
    });
    const scanChunks = async function* () {
      await clock.advance(10);
      yield [];
    };
    const database = compactor.observing({
      batch: () => ({ put: () => undefined, write: () => Promise.resolve() }),
      scanChunks,
      snapshot: () => ({ scanChunks, close: () => Promise.resolve() }),
    } as unknown as StateDatabase);
    return { clock, compacted, load, database };
  }

  test.each([true, false])('follows a scan without a snapshot only if it is a listing: %s', async (isListing) => {
    const { clock, compacted, database } = start(1024 * 1024);
    for await (const chunk of database.scanChunks({ from: key('a'), to: key('c'), isListing }))
      expect(chunk).toEqual([]);
    await clock.advance(60_000);
    expect(compacted.length > 0).toBe(isListing);
  });

  test('needs more than a slow scan', async () => {
    const { clock, compacted, database } = start(1000);
    await scan(database, 'a', 'y');
    await clock.advance(60_000);
    expect([compacted, clock.pendingTimers()]).toEqual([[], 0]);
  });

  test('covers a bounded part, and is followed by a rest', async () => {
    const { clock, compacted, database } = start(1024 * 1024);
    await scan(database, 'a', 'y');
    await clock.advance(11_000);
    expect(compacted).toEqual(['am']);
    await clock.advance(2000);
    expect(compacted).toEqual(['am', 'mz']);
  });

  test('that frees nothing is not repeated soon', async () => {
    const { clock, compacted, load, database } = start(100_000);
    load.isPinned = true;
    for (let n = 0; n < 10; n += 1) {
      await scan(database, 'a', 'y');
      await clock.advance(20_000);
    }
    expect(compacted).toEqual(['az']);
  });

  test("waits for heavy writes and for LevelDB's own compactions", async () => {
    const { clock, compacted, load, database } = start(100_000);
    const batch = database.batch();
    batch.put(key('k'), Buffer.allocUnsafe(2 * config.writeBufferBytes));
    await batch.write();
    await scan(database, 'a', 'y');
    await clock.advance(5000);
    load.tables = 4;
    await clock.advance(60_000);
    expect(compacted).toEqual([]);
    load.tables = 0;
    await clock.advance(1000);
    expect(compacted).toEqual(['az']);
  });
});
