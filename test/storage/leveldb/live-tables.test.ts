/** Tables that are modified under an open LevelDB, which notices nothing and reports keys as absent. */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { StorageCorruption } from '../../../src/storage/corruption.ts';
import { openLevelDatabase, type LevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { LiveTables } from '../../../src/storage/leveldb/live-tables.ts';
import { liveTables, type LiveTable } from '../../../src/storage/leveldb/manifest.ts';
import { flipBits } from '../bit-rot.ts';
import { present } from '../building.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';

const pageBytes = 4096;
const keys = 400;

let directory: string;
let database: LevelDatabase;
let found: unknown[];

beforeEach(async () => {
  directory = temporaryDirectory();
  await open(3_600_000);
});

afterEach(async () => {
  vi.restoreAllMocks();
  await database.close();
  fs.rmSync(directory, { recursive: true });
});

async function open(tableCheckMs: number): Promise<void> {
  found = [];
  const config = { ...testConfig, writeBufferBytes: 1024 * 1024, tableBytesMax: 1024 * 1024, tableCheckMs };
  database = await openLevelDatabase({
    directory,
    config,
    mayCreate: true,
    after: (ms, callback) => {
      const timer = setTimeout(callback, ms);
      return () => clearTimeout(timer);
    },
    onFailure: (error) => found.push(error),
  });
}

const keyOf = (number: number): Buffer => Buffer.from(`key ${String(number).padStart(7, '0')}`);
const [first, last] = [keyOf(0), keyOf(9_999_999)];

async function write(numbers: Iterable<number>, value: Buffer): Promise<void> {
  const batch = database.batch();
  for (const number of numbers) batch.put(keyOf(number), value);
  await batch.write();
}

/** Compacts the database into one table, and lets the verifier register it. */
async function oneTable(): Promise<string> {
  await write(Array(keys).keys(), Buffer.alloc(50, 'v'));
  await database.compactRange(first, last);
  const tables = liveTables(directory);
  expect(tables).toHaveLength(1);
  get(first);
  await new Promise(setImmediate);
  return present(tables[0]).file;
}

/** The last page, with the index and the footer, reads as zeros. */
function cutWithinLastPage(table: string): void {
  const { size } = fs.statSync(table);
  fs.truncateSync(table, size - (size % pageBytes) + 1);
}

function corruptFirstBlock(table: string): void {
  const content = fs.readFileSync(table);
  content.writeUInt8(content.readUInt8(100) ^ 1, 100);
  fs.writeFileSync(table, content, { flag: 'r+' });
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const taken: Item[] = [];
  for await (const item of items) taken.push(item);
  return taken;
}

/** A verified read, as storage uses for a key whose header is not cached. */
function get(key: Buffer): Buffer | undefined {
  return database.get(key);
}

test('with intact tables, stored keys are found and others are absent', async () => {
  await oneTable();
  expect(get(keyOf(7))).toEqual(Buffer.alloc(50, 'v'));
  expect(get(keyOf(keys))).toBeUndefined();
});

test('a get fails if its block becomes corrupt just before LevelDB reads it', async () => {
  const table = await oneTable();
  vi.spyOn(ClassicLevel.prototype, 'getSync').mockImplementationOnce(function (this: ClassicLevel, ...lookup) {
    corruptFirstBlock(table);
    return this.getSync(...lookup);
  });
  expect(() => get(first)).toThrow(StorageCorruption);
});

test('a short scan of a corrupt block fails before it returns any record', async () => {
  corruptFirstBlock(await oneTable());
  const records = database.scan({ from: first, to: keyOf(9) })[Symbol.asyncIterator]();
  await expect(records.next()).rejects.toThrow(StorageCorruption);
});

test('closing verifies the input of the last compaction, and keeps the link of a corrupt one', async () => {
  const link = path.join(directory, 'input.link');
  fs.copyFileSync(await oneTable(), link);
  const input = present(liveTables(directory)[0]);
  await write([1], Buffer.from('newer'));
  await database.compactRange(first, last);
  corruptFirstBlock(link);
  const links = { add: ({ number }: LiveTable) => (number === input.number ? link : undefined), release: vi.fn() };
  const tables = new LiveTables({
    databaseDirectory: directory,
    links,
    recovered: [input],
    checkMs: 1000,
    after: () => () => undefined,
    onFailure: (error) => found.push(error),
    heldMax: 0,
  });
  tables.close();
  expect(String(found)).toMatch(/table file \d+\.ldb is corrupt/);
  expect(links.release).not.toHaveBeenCalledWith(input.number);
});

describe.each([0, 1, 2])('bit rot in table %i of three that overlap', (rotten) => {
  /** LevelDB writes its log out as a level-0 table when it opens. */
  beforeEach(async () => {
    for (const table of [0, 1, 2]) {
      await write([table, table + 3, table + 6], Buffer.alloc(50, 'v'));
      await database.close();
      await open(3_600_000);
    }
    const tables = liveTables(directory).toSorted((one, other) => one.number - other.number);
    flipBits(present(tables[rotten]).file, 100, 1);
  });

  test('fails a get', () => {
    expect(() => get(keyOf(rotten + 3))).toThrow(StorageCorruption);
  });

  test('fails a scan', async () => {
    await expect(all(database.scan({ from: first, to: last }))).rejects.toThrow(StorageCorruption);
  });

  test('is found after their compaction', async () => {
    await database.compactRange(first, last).catch(() => undefined);
    await expect.poll(() => found).toEqual([expect.any(StorageCorruption)]);
  });
});

describe('the links that a crash has left', () => {
  async function leaveLinks(): Promise<string[]> {
    const table = await oneTable();
    await database.close();
    fs.mkdirSync(path.join(directory, 'links'), { recursive: true });
    const links = [900, 901, 902].map((number) => path.join(directory, 'links', `000${number}.link`));
    for (const link of links) fs.copyFileSync(table, link);
    return links;
  }

  test.each([0, 1, 2])('are all verified: link %i is corrupt', async (rotten) => {
    corruptFirstBlock(present((await leaveLinks())[rotten]));
    await expect(open(3_600_000)).rejects.toThrow(StorageCorruption);
  });

  test('stay if they cannot be read', async () => {
    const links = await leaveLinks();
    vi.spyOn(fs.promises, 'open').mockRejectedValueOnce(Object.assign(new Error('EMFILE'), { code: 'EMFILE' }));
    await expect(open(3_600_000)).rejects.toThrow('EMFILE');
    expect(links.filter((link) => fs.existsSync(link))).toEqual(links);
  });
});

describe('a table truncated within its last page', () => {
  test('hides keys from LevelDB, which is reported as corruption', async () => {
    const table = await oneTable();
    expect(database.get(keyOf(keys - 1))).toBeDefined();
    cutWithinLastPage(table);
    const absent = [...Array(keys).keys()].filter((number) => database.getUnverified(keyOf(number)) === undefined);
    expect(absent.length, 'what this is about').toBeGreaterThan(0);
    for (const number of absent) {
      expect(() => get(keyOf(number))).toThrow(
        /table file \d+\.ldb has \d+ of \d+ bytes; it was changed while it was in use/,
      );
    }
  });

  test('fails scans of its range, but no others', async () => {
    const table = await oneTable();
    await write([5_000_000], Buffer.from('elsewhere'));
    cutWithinLastPage(table);
    await expect(all(database.scan({ from: keyOf(4_000_000), to: last }))).resolves.toHaveLength(1);
    await expect(all(database.scan({ from: first, to: last }))).rejects.toThrow(StorageCorruption);
    const snapshot = database.snapshot();
    await expect(all(snapshot.scan({ from: first, to: last, reverse: true }))).rejects.toThrow(StorageCorruption);
    await snapshot.close();
  });

  test('is found after it has been compacted', async () => {
    cutWithinLastPage(await oneTable());
    await write([1], Buffer.from('newer'));
    await database.compactRange(first, last);
    expect(liveTables(directory).every(({ bytes, file }) => fs.statSync(file).size === bytes)).toBe(true);
    expect(() => get(keyOf(5_000_000))).toThrow(/has \d+ of \d+ bytes/);
  });
});

test('a bit flipped by a write to the file is found, whatever its effect', async () => {
  const table = await oneTable();
  const file = fs.openSync(table, 'r+');
  const byte = Buffer.alloc(1);
  fs.readSync(file, byte, 0, 1, 100);
  byte.writeUInt8(byte.readUInt8() ^ 4);
  fs.writeSync(file, byte, 0, 1, 100);
  fs.closeSync(file);
  expect(() => get(keyOf(keys - 1))).toThrow(/table file \d+\.ldb is corrupt: block at 0 does not match its checksum/);
});

test('held descriptors stay within the limit, and the other tables are still checked', async () => {
  const table = await oneTable();
  const opened = vi.spyOn(fs, 'openSync');
  const options = {
    databaseDirectory: directory,
    links: { add: () => undefined, release: () => undefined },
    recovered: [],
    checkMs: 3_600_000,
    after: () => () => undefined,
    onFailure: () => undefined,
  };
  const [holding, holdingNone] = [1, 0].map((heldMax) => new LiveTables({ ...options, heldMax }));
  try {
    expect(opened.mock.calls.filter(([file]) => file === table)).toHaveLength(1);
    cutWithinLastPage(table);
    for (const tables of [holding, holdingNone])
      expect(() => tables?.verifyLookup(first, 'newest')).toThrow(/has \d+ of \d+ bytes/);
  } finally {
    opened.mockRestore();
    for (const tables of [holding, holdingNone]) tables?.close();
  }
});

test('a deleted table is reported', async () => {
  fs.rmSync(await oneTable());
  expect(() => get(keyOf(7))).toThrow(/table file \d+\.ldb is missing/);
});

test('a table with only a new modification time passes', async () => {
  const table = await oneTable();
  fs.utimesSync(table, new Date(), new Date());
  expect(get(keyOf(7))).toBeDefined();
  expect(get(keyOf(7))).toBeDefined();
  cutWithinLastPage(table);
  expect(() => get(keyOf(7))).toThrow(StorageCorruption);
});

test('a truncated manifest is found', async () => {
  await oneTable();
  get(keyOf(7));
  const manifest = present(fs.readdirSync(directory).find((name) => name.startsWith('MANIFEST')));
  fs.truncateSync(path.join(directory, manifest), 20);
  expect(() => get(keyOf(7))).toThrow(/MANIFEST-\d+ is truncated/);
});

test('corruption is found without any read, and reported once', async () => {
  const table = await oneTable();
  await database.close();
  await open(5);
  const { length } = liveTables(directory);
  expect(length).toBe(1);
  cutWithinLastPage(present(liveTables(directory)[0]?.file ?? table));
  await expect.poll(() => found.length).toBe(1);
  await delay(30);
  expect(found).toHaveLength(1);
  expect(found[0]).toBeInstanceOf(StorageCorruption);
});

test('tables compacted during verification are not confused with their replacements', async () => {
  await oneTable();
  await write([5_000_000], Buffer.alloc(50, 'v'));
  await database.compactRange(keyOf(5_000_000), last);
  await new Promise(setImmediate);
  get(keyOf(7));
  const before = liveTables(directory);
  expect(before).toHaveLength(2);
  await write([0, 5_000_000], Buffer.alloc(200, 'newer'));
  await new Promise(setImmediate);
  const { statSync } = fs;
  let merged: Promise<void> | undefined;
  const spy = vi.spyOn(fs, 'statSync').mockImplementation((name, options) => {
    if (merged === undefined && name === present(before[0]).file) {
      merged = database.compactRange(first, last);
      // LevelDB compacts on its own thread.
      while (before.some(({ file }) => fs.existsSync(file)));
    }
    return statSync(name, options);
  });
  try {
    expect(() => [first, keyOf(5_000_000)].map(get)).not.toThrow();
  } finally {
    spy.mockRestore();
  }
  expect(merged, 'what this is about').toBeDefined();
  await merged;
  expect(get(keyOf(0))).toEqual(Buffer.alloc(200, 'newer'));
});

test('compactions cause no false alarms', { timeout: 30_000 }, async () => {
  await database.close();
  await open(1);
  const value = Buffer.alloc(1000, 'x');
  const writing = async (): Promise<void> => {
    for (let round = 0; round < 60; round += 1) {
      await write(
        Array.from({ length: 200 }, (_, position) => (round * 7919 + position * 104_729) % 10_000),
        value,
      );
    }
  };
  const seen = new Set<number>();
  let written = false;
  const end = writing().finally(() => (written = true));
  const isWritten = (): boolean => written;
  while (!isWritten()) {
    for (let number = 0; number < 20_000; number += 1999) get(keyOf(number));
    for (const { number } of liveTables(directory)) seen.add(number);
    await new Promise(setImmediate);
  }
  await end;
  expect(seen.size).toBeGreaterThan(5);
  expect(found).toEqual([]);
});
