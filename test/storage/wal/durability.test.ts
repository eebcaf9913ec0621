/** The log relies on a frame only once that frame is durable. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { indexKey, RecordKind } from '../../../src/storage/format/keys.ts';
import { openWriteAheadLog, type WriteAheadLog } from '../../../src/storage/wal/write-ahead-log.ts';
import { skipWithout } from '../../system.ts';
import { p1 } from '../building.ts';
import { temporaryDirectory } from '../directories.ts';

const config = { sync: true, logSegmentBytes: 64 * 1024, logUnusedBytesMax: 256 * 1024 };
const keyOf = (index: number): Buffer => indexKey(p1, RecordKind.logEntry, index);

let directory: string;
let log: WriteAheadLog;

beforeEach(async () => {
  directory = temporaryDirectory();
  log = await openWriteAheadLog({ directory, config, mayCreate: true });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await log.close();
  fs.rmSync(directory, { recursive: true });
});

async function reopen(): Promise<void> {
  await log.close();
  log = await openWriteAheadLog({ directory, config, mayCreate: false });
}

/** Writes one frame, which stores an entry and deletes its predecessor. */
function replaceWith(index: number, value = Buffer.from('entry')): Promise<void> {
  const batch = log.batch();
  batch.delete(keyOf(index - 1));
  batch.put(keyOf(index), value);
  return batch.write();
}

test('a segment is opened for synchronous writes', async () => {
  skipWithout('Linux');
  await replaceWith(1);
  const opens = vi.spyOn(fs, 'openSync');
  await reopen();
  const { O_CREAT, O_DSYNC } = fs.constants;
  const created = opens.mock.calls.map(([, flags]) => Number(flags)).filter((flags) => flags & O_CREAT);
  expect(new Set(created.map((flags) => flags & O_DSYNC))).toEqual(new Set([O_DSYNC]));
});

test('a start syncs the last segment, whose last frame a killed process may have left in the page cache', async () => {
  await replaceWith(1);
  const [segment] = fs.readdirSync(directory).toSorted();
  const synced: string[] = [];
  const { open } = fs.promises;
  vi.spyOn(fs.promises, 'open').mockImplementation(async (file, flags) => {
    const handle = await open(file, flags);
    vi.spyOn(handle, 'sync').mockImplementation(async () => void synced.push(path.basename(String(file))));
    return handle;
  });
  await reopen();
  expect(synced).toContain(segment);
});

test('a segment stays if the frame that declares it obsolete cannot be written', async () => {
  // An obsolete segment is now deleted instead of being kept for recycling.
  log.setDiskLow(true);
  const fillsSegment = Buffer.alloc(40 * 1024, 1);
  await replaceWith(1, fillsSegment);
  await replaceWith(2, fillsSegment);
  const writes = vi.spyOn(fs, 'write').mockImplementation((...call: unknown[]) => {
    const done = call.at(-1) as (error: Error) => void;
    done(new Error('the disk has failed'));
  });
  await expect(replaceWith(3)).rejects.toThrow('the disk has failed');
  writes.mockRestore();
  await reopen();
  expect([1, 2, 3].map((index) => log.get(keyOf(index))?.length)).toEqual([undefined, fillsSegment.length, undefined]);
});
