/** A bit flips in a table of an open LevelDB, and the file system does not show it. */
import fs from 'node:fs';
import path from 'node:path';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import type { StorageConfig } from '../../src/config/config.ts';
import { StorageCorruption } from '../../src/storage/corruption.ts';
import type { DatabaseReader, ScanRange } from '../../src/storage/database.ts';
import { openLevelDatabase, type LevelDatabase } from '../../src/storage/leveldb/level-database.ts';
import { FieldReader } from '../../src/storage/leveldb/level-format.ts';
import { liveTables } from '../../src/storage/leveldb/manifest.ts';
import { footerBytes, parseFooter } from '../../src/storage/leveldb/table-format.ts';
import { testConfig } from './config.ts';
import { flipBits, rotIntoDeletion } from './bit-rot.ts';
import { present } from './building.ts';
import { readLiveFiles, temporaryDirectory, writeFiles } from './directories.ts';
import { openFiles, openManyTables, type ManyTables } from './many-tables.ts';
import { skipWithout } from '../system.ts';

const corrupt = /table file \d+\.ldb is corrupt/;
const keyOf = (number: number): Buffer => Buffer.from(`key ${String(number).padStart(4, '0')} <${number}>`);
const [first, last] = [Buffer.from('a'), Buffer.from('z')];
const numbers = [...Array(400).keys()];

let root: string;
let directory: string;
let database: LevelDatabase;
let failures: unknown[];

beforeEach(async () => {
  root = temporaryDirectory();
  directory = path.join(root, 'state');
  failures = [];
  await open();
});

afterEach(async () => {
  vi.restoreAllMocks();
  await database.close();
  fs.rmSync(root, { recursive: true });
});

/** Without the periodic check: nothing here may depend on it. */
async function open(overrides: Partial<StorageConfig> = {}): Promise<void> {
  database = await openLevelDatabase({
    directory,
    config: { ...testConfig, blockBytes: 1024, ...overrides },
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => failures.push(error),
  });
}

/** LevelDB writes its log out as a level-0 table when it opens. */
async function reopen(overrides: Partial<StorageConfig> = {}): Promise<void> {
  await database.close();
  await open(overrides);
}

async function write(some: readonly number[], value = 'v'.repeat(50)): Promise<void> {
  const batch = database.batch();
  for (const number of some) batch.put(keyOf(number), Buffer.from(value));
  await batch.write();
}

async function oneTable(): Promise<string> {
  await write(numbers);
  await reopen();
  expect(database.get(keyOf(200))).toBeDefined();
  return present(liveTables(directory)[0]).file;
}

async function scan(range: Partial<ScanRange>, reader: DatabaseReader = database): Promise<string[]> {
  const keys: string[] = [];
  for await (const [key] of reader.scan({ from: first, to: last, ...range })) keys.push(key.toString());
  return keys;
}

/** Returns as soon as LevelDB's thread has deleted `table`, before the event loop can react. */
function compactAway(table: string): Promise<void> {
  const compaction = database.compactRange(first, last);
  while (fs.existsSync(table));
  return compaction;
}

function links(): string[] {
  return fs.readdirSync(path.join(directory, 'links')).map((name) => name.replace('.link', '.ldb'));
}

describe('in a process with few tables', () => corruptionTests({ isMapped: true }));

// LevelDB maps 1,000 tables per process. It reads further ones with system calls, through its block cache.
describe('in a process with more than 1,000 tables', () => {
  let others: ManyTables;
  beforeAll(async () => void (others = await openManyTables()));
  afterAll(() => others.close());

  test('all tables stay open, and a new one is not mapped', async () => {
    skipWithout('Linux');
    const table = await oneTable();
    const maps = fs.readFileSync('/proc/self/maps', 'latin1');
    const descriptors = openFiles();
    expect(others.files.filter((file) => !maps.includes(file) && !descriptors.includes(file))).toEqual([]);
    expect(maps).not.toContain(table);
  });

  corruptionTests({ isMapped: false });

  test('corruption is found in the last of them', () => {
    rotIntoDeletion(others.directory, others.lastKey);
    expect(() => others.database.get(Buffer.from(others.lastKey))).toThrow(corrupt);
  });
});

function corruptionTests({ isMapped }: { readonly isMapped: boolean }): void {
  describe('a read', () => {
    test('of the key fails instead of finding it absent, and reads of other blocks do not pay for it', async () => {
      await oneTable();
      rotIntoDeletion(directory, '<200>');
      expect(database.get(keyOf(7))).toBeDefined();
      expect(await scan({ limit: 20 })).toHaveLength(20);
      expect(() => database.get(keyOf(200))).toThrow(corrupt);
      await expect.poll(() => failures).toHaveLength(1);
    });

    test.each<[string, Partial<ScanRange>]>([
      ['everything', {}],
      ['everything in reverse', { reverse: true }],
      ['keys only', { keysOnly: true }],
      ['only that key', { from: keyOf(200), to: keyOf(200) }],
      ['one record from that key', { from: keyOf(200), limit: 1 }],
      ['one record down from that key', { to: keyOf(200), limit: 1, reverse: true }],
    ])('that scans %s fails instead of omitting the key', async (_, range) => {
      await oneTable();
      rotIntoDeletion(directory, '<200>');
      await expect(scan(range)).rejects.toThrow(corrupt);
    });

    test('that scans hands out no record past the key, even if the bit flips during the scan', async () => {
      await oneTable();
      const seen: string[] = [];
      const scanning = async (): Promise<void> => {
        for await (const [key] of database.scan({ from: keyOf(195), to: last, atOnce: 2 })) {
          if (seen.push(key.toString()) === 1) rotIntoDeletion(directory, '<200>');
        }
      };
      await expect(scanning()).rejects.toThrow(corrupt);
      expect(seen).not.toContain(keyOf(201).toString());
    });

    test('of a snapshot fails too', async () => {
      await oneTable();
      const snapshot = database.snapshot();
      rotIntoDeletion(directory, '<200>');
      expect(() => snapshot.get(keyOf(200))).toThrow(corrupt);
      await snapshot.close();
    });

    test.each(['Bloom filter', 'index'])('fails when the %s is corrupt', async (part) => {
      const table = await oneTable();
      const content = fs.readFileSync(table);
      const [{ offset: metaIndexAt }, { offset: indexAt }] = parseFooter(content.subarray(-footerBytes));
      const filterAt = new FieldReader(content.subarray(content.indexOf('Filter2', metaIndexAt) + 7)).varint();
      flipBits(table, part === 'index' ? indexAt + 3 : filterAt, part === 'index' ? 1 : 0xff);
      expect(() => database.get(keyOf(0))).toThrow(corrupt);
    });

    test.each<[string, () => unknown]>([
      ['get', () => database.get(keyOf(399))],
      ['unverified get', () => database.getUnverified(keyOf(399))],
      ['scan', () => scan({})],
    ])('reports corruption, not an I/O error, when the index points past the end of the file: %s', async (_, read) => {
      const table = await oneTable();
      const content = fs.readFileSync(table);
      const [, index] = parseFooter(content.subarray(-footerBytes));
      const countAt = index.offset + index.size - 4;
      // The high byte of the last block's size.
      flipBits(table, countAt - 4 * content.readUInt32LE(countAt) - 1, 0x40);
      // LevelDB copies the index of an unmapped table when it opens it, and detects the short read itself.
      if (!isMapped) await reopen();
      await expect(Promise.resolve().then(read)).rejects.toThrow(isMapped ? corrupt : StorageCorruption);
    });

    test('reports a block that LevelDB cannot parse as corruption', async () => {
      // The first key of a block shares no prefix.
      flipBits(await oneTable(), 0, 1);
      expect(() => database.getUnverified(keyOf(0))).toThrow(StorageCorruption);
    });

    test('of an absent key reads no block, apart from false positives of the Bloom filter', async () => {
      await oneTable();
      const reads = vi.spyOn(fs, 'readSync');
      for (const number of numbers) expect(database.get(Buffer.concat([keyOf(number), last]))).toBeUndefined();
      expect(reads.mock.calls.length).toBeLessThan(numbers.length / 10);
    });

    test.each([false, true])('of any stored key verifies a block (compression: %s)', async (compression) => {
      const keys = await fc.sample(fc.uint8Array({ minLength: 1, maxLength: 40 }), { numRuns: 1000 });
      const batch = database.batch();
      for (const key of keys) batch.put(Buffer.from(key), Buffer.alloc(100));
      await batch.write();
      await reopen({ compression });
      const reads = vi.spyOn(fs, 'readSync');
      for (const key of keys) {
        reads.mockClear();
        expect(database.get(Buffer.from(key))).toBeDefined();
        expect(reads).toHaveBeenCalled();
      }
      expect(await scan({ reverse: true })).toEqual((await scan({})).reverse());
    });
  });

  describe('a compaction of the corrupt table', () => {
    async function corruptTable(): Promise<string> {
      await oneTable();
      await write([1]);
      return rotIntoDeletion(directory, '<200>');
    }

    test('is reported without any read, and again at every open', async () => {
      await compactAway(await corruptTable());
      await expect.poll(() => String(failures)).toMatch(corrupt);
      await expect(reopen()).rejects.toThrow(corrupt);
      await expect(open()).rejects.toThrow(corrupt);
    });

    test('fails a get that comes before the table is verified', async () => {
      const compaction = compactAway(await corruptTable());
      expect(() => database.get(keyOf(200))).toThrow(corrupt);
      await compaction;
    });

    test('fails a scan that comes before the table is verified', async () => {
      const compaction = compactAway(await corruptTable());
      await expect(scan({ limit: 1 })).rejects.toThrow(corrupt);
      await compaction;
    });

    test('is found after a crash right after it', async () => {
      const compaction = compactAway(await corruptTable());
      const files = readLiveFiles(directory);
      await compaction;
      directory = path.join(root, 'crashed');
      writeFiles(directory, files);
      await expect(reopen()).rejects.toThrow(corrupt);
    });

    test('is found when it starts as the database opens', async () => {
      const table = await oneTable();
      for (const number of [1, 2]) await write([number]).then(() => reopen());
      await write([3]);
      await database.close();
      rotIntoDeletion(directory, '<200>');
      // The fourth level-0 table triggers the compaction.
      await open();
      await expect.poll(() => String(failures)).toMatch(corrupt);
      await expect.poll(() => fs.existsSync(table)).toBe(false);
      await expect(reopen()).rejects.toThrow(corrupt);
    });

    test('is found for a table that was written after the open', async () => {
      await write(numbers);
      await database.compactRange(first, last);
      await write([1]);
      await compactAway(rotIntoDeletion(directory, '<200>'));
      await expect.poll(() => String(failures)).toMatch(corrupt);
    });

    test('is reported on a file system without hard links', async () => {
      vi.spyOn(fs, 'linkSync').mockImplementation(() => {
        throw Object.assign(new Error('operation not permitted'), { code: 'EPERM' });
      });
      await compactAway(await corruptTable());
      await expect.poll(() => String(failures)).toMatch(corrupt);
    });
  });

  test('a scan fails when a compacted table that it still reads becomes corrupt', async () => {
    const table = await oneTable();
    const records = database.scan({ from: first, to: last, atOnce: 2 })[Symbol.asyncIterator]();
    await records.next();
    await write([1]);
    await database.compactRange(first, last);
    await scan({});
    flipBits(table, fs.readFileSync(table).indexOf('<200>') + 5, 1);
    const rest = async (): Promise<void> => {
      while ((await records.next()).done !== true);
    };
    await expect(rest()).rejects.toThrow(corrupt);
  });

  test('intact compaction inputs are released, also after a crash, and a clean close leaves no links', async () => {
    const live = (): string[] => liveTables(directory).map(({ file }) => path.basename(file));
    const table = await oneTable();
    await write([1]);
    const compaction = compactAway(table);
    const files = readLiveFiles(directory);
    await compaction;
    await expect.poll(links).toEqual(live());
    await database.close();
    expect(fs.readdirSync(directory)).not.toContain('links');

    directory = path.join(root, 'crashed');
    writeFiles(directory, files);
    await open();
    expect(links()).toEqual(live());
    // The copy had separate files in place of links.
    for (const { file } of liveTables(directory)) expect(fs.statSync(file).nlink).toBe(2);
    expect(failures).toEqual([]);
  });
}
