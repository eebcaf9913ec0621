/** Preallocation is a synced write. Its failure stops the log like any other, unless it only lacked space. */
import fs from 'node:fs';
import { constants } from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { indexKey, RecordKind } from '../../../src/storage/format/keys.ts';
import { openWriteAheadLog } from '../../../src/storage/wal/write-ahead-log.ts';
import { skipWithout } from '../../system.ts';
import { temporaryDirectory } from '../directories.ts';

const config = { sync: true, logSegmentBytes: 64 * 1024, logUnusedBytesMax: 256 * 1024 };

/** Appends to a new log, whose first preallocation then fails with these fields. Returns a function that appends again. */
async function afterFailedPreallocation(failure: object): Promise<(bytes: number) => Promise<void>> {
  const root = temporaryDirectory();
  const log = await openWriteAheadLog({ directory: path.join(root, 'log'), config, mayCreate: true });
  const { write } = fs;
  let hasFailed = false;
  const writes = vi.spyOn(fs, 'write').mockImplementation((...call: unknown[]) => {
    const [, , from, , position] = call;
    const done = call.at(-1) as (error: Error) => void;
    // A frame has the same offset in memory and in the file.
    if (position === from) return write(...(call as Parameters<typeof write>));
    hasFailed = true;
    done(Object.assign(new Error('injected'), failure));
  });
  onTestFinished(async () => {
    writes.mockRestore();
    await log.close();
    fs.rmSync(root, { recursive: true });
  });
  let index = 0;
  const append = (bytes: number): Promise<void> => {
    const batch = log.batch();
    batch.put(indexKey(1 as PartitionId, RecordKind.logEntry, (index += 1)), Buffer.alloc(bytes, 1));
    return batch.write();
  };
  await append(100);
  expect(hasFailed).toBe(true);
  return append;
}

test.for([
  ['the same segment', 100],
  ['the next segment', config.logSegmentBytes],
] as const)('an I/O error fails the next append, to %s', async ([, bytes]) => {
  const append = await afterFailedPreallocation({ code: 'EIO' });
  await expect(append(bytes)).rejects.toMatchObject({ code: 'EIO' });
});

test.for(['ENOSPC', 'EFBIG'])('%s fails no append that still fits', async (code) => {
  const append = await afterFailedPreallocation({ code });
  await expect(append(100)).resolves.toBeUndefined();
});

test('an exceeded quota, for which Node has no code, fails no append that still fits', async () => {
  skipWithout('POSIX error codes');
  const append = await afterFailedPreallocation({ code: 'UNKNOWN', errno: -constants.errno.EDQUOT });
  await expect(append(100)).resolves.toBeUndefined();
});
