/** Each database notices that a restart would not find its files, and never mistakes its own upkeep for that. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import type { LogStoreName } from '../../../src/storage/database.ts';
import { openLogStore } from '../../../src/storage/log/log-store.ts';

const fileBytes = 64 * 1024;

async function opened(name: LogStoreName) {
  const root = fs.mkdtempSync(join(tmpdir(), 'flotilla-lost-'));
  const directory = join(root, 'log');
  const sizes = { logSegmentBytes: fileBytes, logUnusedBytesMax: fileBytes, writeBufferBytes: fileBytes };
  const { database } = await openLogStore(name, {
    directory,
    config: { ...defaults.storage, ...sizes, sync: false },
    mayCreate: true,
    trustedBefore: () => -Infinity,
    after: () => () => undefined,
    onFailure: () => undefined,
  });
  onTestFinished(() => database.close().then(() => fs.rmSync(root, { recursive: true })));
  const put = (key: number, bytes: number): Promise<void> => {
    const batch = database.batch();
    batch.put(Buffer.from(`key ${key}`), Buffer.alloc(bytes, key));
    return batch.write();
  };
  await put(0, 100);
  const first = (pattern: RegExp): string =>
    join(
      directory,
      fs
        .readdirSync(directory)
        .toSorted()
        .find((file) => pattern.test(file)) ?? 'none',
    );
  return { database, directory, put, first };
}

function replaceByCopy(path: string): void {
  fs.cpSync(path, `${path}.copy`, { recursive: true });
  fs.rmSync(path, { recursive: true });
  fs.renameSync(`${path}.copy`, path);
}

describe.each([
  ['wal', /\.wal$/],
  ['leveldb', /\.log$/],
] as const)('%s', (name, active) => {
  it('raises no alarm while it rotates, recycles and compacts its files', async () => {
    const { database, put } = await opened(name);
    const progress = { isWriting: true };
    const write = async (): Promise<void> => {
      for (let n = 1; n < 300; n += 1) await put(n % 7, n % 50 === 0 ? 2 * fileBytes : fileBytes / 4);
    };
    const written = write().finally(() => (progress.isWriting = false));
    while (progress.isWriting) await database.checkFiles();
    await written;
  });

  it.each(['deleted', 'replaced'])('notices that the file it appends to was %s', async (fate) => {
    const { database, first } = await opened(name);
    const file = first(active);
    (fate === 'deleted' ? fs.rmSync : replaceByCopy)(file);
    await expect(database.checkFiles()).rejects.toThrow(`${file} was ${fate}`);
  });

  it('notices that its directory was replaced', async () => {
    const { database, directory } = await opened(name);
    replaceByCopy(directory);
    await expect(database.checkFiles()).rejects.toThrow(`${directory} was replaced`);
  });
});

it.each([/^CURRENT$/, /^MANIFEST/])('LevelDB notices the loss of %s', async (pattern) => {
  const { database, first } = await opened('leveldb');
  const file = first(pattern);
  fs.rmSync(file);
  await expect(database.checkFiles()).rejects.toThrow(`${file} was deleted`);
});

it('the write-ahead log notices the loss of an older segment', async () => {
  const { database, put, first } = await opened('wal');
  await put(1, fileBytes - 100);
  const file = first(/\.wal$/);
  fs.rmSync(file);
  await expect(database.checkFiles()).rejects.toThrow(`${file} was deleted`);
});

it('the write-ahead log starts no segment after the active one was replaced', async () => {
  const { put, first } = await opened('wal');
  replaceByCopy(first(/\.wal$/));
  await expect(put(1, fileBytes - 100)).rejects.toThrow('was replaced');
});
