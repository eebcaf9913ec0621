/** The write-ahead log reflects its latest batches across writes, garbage collection, restarts and crashes. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { groupKey, indexKey, RecordKind } from '../../../src/storage/format/keys.ts';
import { blockBytes, frameHeaderBytes, recordHeaderBytes, sealFrame } from '../../../src/storage/wal/frames.ts';
import { parseSegmentName } from '../../../src/storage/wal/segment.ts';
import { openWriteAheadLog, type WriteAheadLog } from '../../../src/storage/wal/write-ahead-log.ts';
import { present } from '../building.ts';
import { readFiles, writeFiles, type Files } from '../directories.ts';
import { seededRandom } from '../../seed.ts';

const KiB = 1024;
const config = { sync: true, logSegmentBytes: 64 * KiB, logUnusedBytesMax: 256 * KiB };

let root: string;
let directory: string;
let log: WriteAheadLog;
beforeEach(async () => {
  // Prefers a real disk, because not every file system supports direct I/O.
  root = fs.mkdtempSync(path.join(process.cwd(), 'node_modules', '.wal-test-'));
  directory = path.join(root, 'log');
  log = await open();
});
afterEach(async () => {
  vi.restoreAllMocks();
  await log.close();
  fs.rmSync(root, { recursive: true });
});

function open(where = directory, mayCreate = true): Promise<WriteAheadLog> {
  return openWriteAheadLog({ directory: where, config, mayCreate });
}

/** The expected values, by key as latin1. */
type Model = Map<string, Buffer>;

const entryKey = (partition: number, index: number): Buffer =>
  indexKey(partition as PartitionId, RecordKind.logEntry, index);
const stateKey = (partition: number): Buffer => groupKey(partition as PartitionId, RecordKind.hardState);

async function write(
  model: Model,
  changes: readonly (readonly [key: Buffer, value: Buffer | undefined])[],
): Promise<void> {
  const batch = log.batch();
  for (const [key, value] of changes) {
    if (value === undefined) batch.delete(key);
    else batch.put(key, value);
  }
  await batch.write();
  for (const [key, value] of changes) {
    if (value === undefined) model.delete(key.toString('latin1'));
    else model.set(key.toString('latin1'), value);
  }
}

/** Scans all records. */
async function contentOf(from: WriteAheadLog, reverse = false): Promise<[string, string][]> {
  const records: [string, string][] = [];
  for await (const [key, value] of from.scan({ from: Buffer.alloc(0), to: Buffer.alloc(32, 0xff), reverse })) {
    records.push([key.toString('latin1'), value.toString('latin1')]);
  }
  return records;
}

function contentOfModel(model: Model): [string, string][] {
  return [...model]
    .map(([key, value]): [string, string] => [key, value.toString('latin1')])
    .toSorted(([one], [other]) => (one < other ? -1 : 1));
}

const segments = (): string[] => fs.readdirSync(directory).filter((name) => parseSegmentName(name) !== undefined);

test('what was just written is found at once, and what was just deleted is not', async () => {
  const key = entryKey(1, 7);
  await write(new Map(), [[key, Buffer.from('first')]]);
  expect(log.get(key)?.toString()).toBe('first');
  await write(new Map(), [[key, Buffer.from('second')]]);
  expect(log.get(key)?.toString()).toBe('second');
  await write(new Map(), [[key, undefined]]);
  expect(log.get(key)).toBeUndefined();
});

test('a log reflects its latest batches after appends, compactions, truncations and reopening', async () => {
  const random = seededRandom('wal');
  const model: Model = new Map();
  const ends = new Map([1, 2, 300].map((partition) => [partition, { first: 1, last: 0 }]));
  const body = (): Buffer => Buffer.alloc(Math.round(random.magnitude(1, 9000)), random.whole(0, 255));
  for (let round = 0; round < 1500; round += 1) {
    const changes: [Buffer, Buffer | undefined][] = [];
    for (const [partition, span] of ends) {
      if (random.chance(0.3)) changes.push([stateKey(partition), body()]);
      for (let more = random.whole(0, 3); more > 0; more -= 1)
        changes.push([entryKey(partition, (span.last += 1)), body()]);
      // Truncates and rewrites the tail, and compacts the front of each log by a different amount.
      if (random.chance(0.05) && span.last - span.first > 5) {
        for (let index = span.last - 2; index <= span.last; index += 1)
          changes.push([entryKey(partition, index), undefined]);
        span.last -= 3;
      }
      const kept = partition === 300 ? 200 : 20;
      while (span.last - span.first > kept) changes.push([entryKey(partition, span.first++), undefined]);
    }
    await write(model, changes);
    if (random.chance(0.02)) {
      await log.close();
      log = await open();
    }
    if (round % 100 === 0) expect(await contentOf(log)).toEqual(contentOfModel(model));
  }
  expect(await contentOf(log, true)).toEqual(contentOfModel(model).toReversed());
  for (const [key, value] of model) expect(log.get(Buffer.from(key, 'latin1'))).toEqual(value);
  expect(log.get(entryKey(1, 1))).toBeUndefined();
  // Some 20 MB were written.
  const alive = [...model.values()].reduce((sum, { length }) => sum + length, 0);
  const taken = segments().reduce((sum, name) => sum + fs.statSync(path.join(directory, name)).size, 0);
  expect(taken).toBeLessThan(3 * alive + 2 * config.logUnusedBytesMax);
});

test('a scan respects its range and limit, and skips missing records', async () => {
  const changes = [3, 4, 6, 7].map((index) => [entryKey(2, index), Buffer.from(String(index))] as const);
  await write(new Map(), [[stateKey(2), Buffer.from('state')], [entryKey(1, 9), Buffer.from('other')], ...changes]);
  const found = async (
    from: Buffer,
    to: Buffer,
    options: { reverse?: boolean; limit?: number } = {},
  ): Promise<string[]> => {
    const values: string[] = [];
    for await (const [, value] of log.scan({ from, to, ...options })) values.push(value.toString());
    return values;
  };
  expect(await found(entryKey(2, 4), entryKey(2, 6))).toEqual(['4', '6']);
  expect(await found(entryKey(2, 5), entryKey(2, 99), { limit: 1 })).toEqual(['6']);
  expect(await found(entryKey(2, 0), entryKey(2, 6), { reverse: true, limit: 2 })).toEqual(['6', '4']);
  expect(await found(Buffer.from([0, 0, 0, 2, 0]), Buffer.from([0, 0, 0, 2, 9]))).toEqual([
    'state',
    '3',
    '4',
    '6',
    '7',
  ]);
  expect(await found(entryKey(3, 0), Buffer.alloc(5, 0xff))).toEqual([]);
  expect(await log.approximateBytes(entryKey(2, 4), entryKey(2, 7))).toBe(3);
});

test('a batch that is larger than a segment has one of its own', async () => {
  const model: Model = new Map();
  await write(model, [[entryKey(1, 1), Buffer.from('small')]]);
  await write(model, [[entryKey(1, 2), Buffer.alloc(3 * config.logSegmentBytes, 7)]]);
  await write(model, [[entryKey(1, 3), Buffer.from('small again')]]);
  expect(await contentOf(log)).toEqual(contentOfModel(model));
  await log.close();
  log = await open();
  expect(await contentOf(log)).toEqual(contentOfModel(model));
});

test('a missing log is not replaced by an empty one', async () => {
  await expect(open(path.join(root, 'gone'), false)).rejects.toThrow(/no longer contains a write-ahead log/);
});

test('a low disk reclaims unused space at once', async () => {
  const model: Model = new Map();
  const kept = [entryKey(2, 1), Buffer.from('kept')] as const;
  await write(model, [kept]);
  for (let index = 1; index <= 30; index += 1) await write(model, [[entryKey(1, index), Buffer.alloc(9000)]]);
  await write(
    model,
    Array.from({ length: 30 }, (_, index) => [entryKey(1, index + 1), undefined] as const),
  );
  expect(segments().length).toBeGreaterThan(5);
  log.setDiskLow(true);
  await expect.poll(() => segments().length).toBeLessThanOrEqual(3);
  expect(log.get(kept[0])).toEqual(kept[1]);
});

describe('obsolete segments', () => {
  /** Many segments at once. */
  async function leaveBehind(model: Model): Promise<void> {
    const keys = Array.from({ length: 20 }, (_, index) => entryKey(1, index + 1));
    for (const key of keys) await write(model, [[key, Buffer.alloc(40 * KiB)]]);
    await write(
      model,
      keys.map((key) => [key, undefined]),
    );
    log.get(stateKey(1));
    await write(model, [[stateKey(1), Buffer.from('says that they are not needed')]]);
  }

  /** What a start would find after a crash now. */
  async function contentAfterCrash(): Promise<[string, string][]> {
    const copy = path.join(root, 'copy');
    fs.cpSync(directory, copy, { recursive: true });
    const reopened = await open(copy, false);
    return contentOf(reopened).finally(() => reopened.close());
  }

  test('are deleted one at a time during writes; a crash loses nothing, and closing waits for them', async () => {
    const { rm } = fs.promises;
    let release = (): void => undefined;
    const slow = new Promise<void>((resolve) => (release = resolve));
    const removing = vi.spyOn(fs.promises, 'rm').mockImplementationOnce((file) => slow.then(() => rm(file)));
    const model: Model = new Map();
    try {
      await leaveBehind(model);
      await write(model, [[stateKey(2), Buffer.from('meanwhile')]]);
      expect(segments().length).toBeGreaterThanOrEqual(20);
      expect(removing).toHaveBeenCalledTimes(1);
      expect(await contentAfterCrash()).toEqual(contentOfModel(model));
    } finally {
      release();
    }
    await log.close();
    const left = segments();
    log = await open();
    expect(left.length).toBeLessThanOrEqual(3);
  });

  test('one that cannot be removed fails the writes that follow', async () => {
    vi.spyOn(fs.promises, 'rm').mockRejectedValueOnce(new Error('EIO: i/o error, unlink'));
    const writeOn = async (): Promise<void> => {
      await leaveBehind(new Map());
      for (const partition of [2, 3]) await write(new Map(), [[stateKey(partition), Buffer.from('later')]]);
    };
    await expect(writeOn()).rejects.toThrow('EIO');
  });

  test('an empty one that a large batch skipped may remain after a crash', async () => {
    const model: Model = new Map();
    await write(model, [[stateKey(1), Buffer.from('before')]]);
    // The crash comes before any segment is recycled.
    vi.spyOn(fs.promises, 'rename').mockRejectedValue(new Error('not yet'));
    await write(model, [[entryKey(1, 1), Buffer.alloc(100 * KiB)]]);
    vi.restoreAllMocks();
    expect(await contentAfterCrash()).toEqual(contentOfModel(model));
  });
});

describe('live records of an old segment are rewritten, and their loss is reported', () => {
  /** Writes until the log has collected its oldest segment, which has a live record. Resolves to whether it did. */
  async function writeOn(spoil: (file: string) => void): Promise<void> {
    const kept = [entryKey(2, 1), Buffer.from('kept')] as const;
    await write(new Map(), [kept]);
    const oldest = present(segments().toSorted()[0]);
    const overwrite = (): Promise<void> => write(new Map(), [[entryKey(1, 1), Buffer.alloc(9000)]]);
    for (let round = 0; round < 10; round += 1) await overwrite();
    spoil(path.join(directory, oldest));
    for (let round = 0; round < 200; round += 1) await overwrite();
    expect(segments()).not.toContain(oldest);
    expect(log.get(kept[0])).toEqual(kept[1]);
  }

  test('an intact segment is dropped', async () => {
    await writeOn(() => undefined);
  });

  test('a batch in it is corrupt', async () => {
    const rot = (file: string): void => {
      const descriptor = fs.openSync(file, 'r+');
      fs.writeSync(descriptor, Buffer.from('rot'), 0, 3, frameHeaderBytes);
      fs.closeSync(descriptor);
    };
    await expect(writeOn(rot)).rejects.toMatchObject({
      name: 'StorageCorruption',
      message: expect.stringMatching(/\.wal has lost \d+ bytes/) as string,
    });
  });

  test('its file is gone', async () => {
    await expect(writeOn((file) => fs.rmSync(file))).rejects.toMatchObject({
      name: 'StorageCorruption',
      message: expect.stringMatching(/\.wal can't be read: ENOENT/) as string,
    });
  });

  test('reading it fails with an I/O error, or with a transient one', async () => {
    const failing = (code: string, times: number) => (): void => {
      const reading = vi.spyOn(fs.promises, 'readFile');
      for (let time = 0; time < times; time += 1) {
        reading.mockRejectedValueOnce(Object.assign(new Error(`${code}: as if`), { code }));
      }
    };
    await writeOn(failing('EMFILE', 3));
    await expect(writeOn(failing('EIO', 1))).rejects.toMatchObject({
      name: 'StorageCorruption',
      message: expect.stringMatching(/\.wal can't be read: EIO/) as string,
    });
  });
});

describe('after a crash', () => {
  /** Ten batches, the last of which spans several blocks. */
  async function tenBatches(): Promise<Files> {
    for (let index = 1; index <= 10; index += 1) {
      await write(new Map(), [[entryKey(1, index), Buffer.alloc(index === 10 ? 3 * blockBytes : 900, index)]]);
    }
    return readFiles(directory);
  }

  /** The last recovered entry, or the error message. */
  async function found(files: Files): Promise<number | string> {
    const copy = fs.mkdtempSync(path.join(root, 'copy-'));
    writeFiles(copy, files);
    try {
      const opened = await open(copy);
      const records = await contentOf(opened);
      // The recovered log accepts an append and can be reopened.
      const batch = opened.batch();
      batch.put(entryKey(1, records.length + 1), Buffer.from('new'));
      await batch.write();
      await opened.close();
      const again = await open(copy);
      expect(await contentOf(again)).toHaveLength(records.length + 1);
      await again.close();
      return records.length;
    } catch (error) {
      if (error instanceof Error && error.name === 'StorageCorruption') return error.message;
      throw error;
    }
  }

  function written(files: Files): string {
    return present([...files.keys()].toSorted()[0]);
  }

  function withFile(files: Files, name: string, change: (content: Buffer) => Buffer): Files {
    return new Map(
      [...files].map(([other, content]) => [other, other === name ? change(Buffer.from(content)) : content]),
    );
  }

  test('a torn batch is discarded, whichever of its blocks were written', async () => {
    const files = await tenBatches();
    const [name, begin] = [written(files), 9 * blockBytes];
    expect(await found(files)).toBe(10);
    for (const blocks of [[0], [1], [2], [3], [0, 1], [1, 2, 3], [0, 1, 2, 3]]) {
      const lost = withFile(files, name, (content) => {
        for (const block of blocks) content.fill(0, begin + block * blockBytes, begin + (block + 1) * blockBytes);
        return content;
      });
      expect(await found(lost)).toBe(9);
    }
  });

  test('a corrupt batch that is followed by others is reported', async () => {
    const files = await tenBatches();
    for (let batch = 0; batch < 9; batch += 1) {
      for (const at of [0, 5, 9, 19, 27, 40, 800]) {
        const damaged = withFile(files, written(files), (content) => {
          content[batch * blockBytes + at] = (content[batch * blockBytes + at] ?? 0) ^ 16;
          return content;
        });
        expect(await found(damaged)).toMatch(
          batch === 0 ? /corrupt at its start|missing or corrupt/ : /batch \d+ of the log is missing or corrupt/,
        );
      }
    }
  });

  test.each([
    ['a torn one', [8, 11]],
    ['a lost one and a complete one', [7, 8]],
  ])('a lost batch that is followed by %s is reported', async (_, blocks) => {
    const files = await tenBatches();
    const lost = withFile(files, written(files), (content) => {
      for (const block of blocks) content.fill(0, block * blockBytes, (block + 1) * blockBytes);
      return content;
    });
    expect(await found(lost)).toMatch(/is missing or corrupt, but batch 10 is present/);
  });

  test('obsolete segments are ignored, even if a later one was deleted first', async () => {
    const fillsSegment = Buffer.alloc(40 * KiB);
    await write(new Map(), [[entryKey(1, 2), fillsSegment]]);
    const early = readFiles(directory);
    await write(new Map(), [[entryKey(1, 2), undefined]]);
    for (let round = 0; round < 5; round += 1) await write(new Map(), [[entryKey(1, 1), fillsSegment]]);
    await log.close();
    const files = new Map(readFiles(directory)).set(written(early), present(early.get(written(early))));
    log = await open();
    expect(await found(files)).toBe(1);
  });

  test('a missing segment is reported', async () => {
    for (let index = 1; index <= 40; index += 1)
      await write(new Map(), [[entryKey(1, index), Buffer.alloc(9000, index)]]);
    const files = readFiles(directory);
    const names = [...files.keys()].toSorted();
    expect(names.length).toBeGreaterThan(5);
    for (const name of names.slice(0, 4)) {
      expect(await found(new Map([...files].filter(([other]) => other !== name)))).toMatch(/is missing/);
    }
  });

  test("a client's value is never mistaken for a batch", async () => {
    await tenBatches();
    // Part of this value starts on a block boundary, and would pass for a later frame if it had the segment's salt.
    const forged = Buffer.alloc(2 * blockBytes);
    const at = blockBytes - frameHeaderBytes - recordHeaderBytes - entryKey(1, 11).length;
    sealFrame(forged, { at, recordBytes: 0, salt: 0 }, { number: 99, oldestSegment: 1 });
    await write(new Map(), [[entryKey(1, 11), forged]]);
    const files = readFiles(directory);
    const name = written(files);
    const torn = withFile(files, name, (content) => content.fill(0, 13 * blockBytes, 14 * blockBytes));
    expect(await found(torn)).toBe(10);
  });
});
