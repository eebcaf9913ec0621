/** A data directory keeps the log store that it was created with, whatever opens it later. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { Logger } from '../../../src/base/logger.ts';
import type { StorageConfig } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { unquarantine } from '../../../src/server/recovery/unquarantine.ts';
import type { LogStoreName } from '../../../src/storage/database.ts';
import { readChecked } from '../../../src/storage/directory/checked-file.ts';
import { openIdentity, storedLogStore } from '../../../src/storage/directory/identity.ts';
import { quarantineDirectory } from '../../../src/storage/directory/quarantine-directory.ts';
import { openLevelStorage, type LevelStorage } from '../../../src/storage/level-storage.ts';
import { append, bodies, entries, entry, hardState, logWrite, machineState, p1, read, settled } from '../building.ts';
import { testConfig } from '../config.ts';
import { logStoreIn, logStores, open, temporaryDirectory } from '../directories.ts';
import { crashesAfter } from '../failing-fs.ts';

const MiB = 1024 * 1024;
const small = { valueCacheBytes: 0, stateFlushDelayMs: 0 };

let root: string;
let directory: string;
beforeEach(() => {
  root = temporaryDirectory();
  directory = path.join(root, 'data');
});
afterEach(() => fs.rmSync(root, { recursive: true }));

/** Opens the directory as a node with this setting does. Resolves to the warnings that it logged. */
async function run(
  logStore: LogStoreName,
  work: (storage: LevelStorage) => unknown = () => undefined,
  overrides: Partial<StorageConfig> = {},
): Promise<string[]> {
  const warnings: string[] = [];
  const failures: unknown[] = [];
  const logger = { info: () => undefined, warn: (_: object, message: string) => warnings.push(message) };
  const identity = await openIdentity({ directory, nodeId: 'n1' as NodeId, clusterName: 'dev', logStore });
  try {
    const storage = await openLevelStorage({
      directory,
      config: { ...testConfig, ...small, ...overrides, logStore },
      startCount: identity.identity().startCount,
      onFailure: (error) => void failures.push(error),
      logger: logger as unknown as Logger,
    });
    try {
      identity.saveFormation({ phase: 'formed', clusterId: 'c', founding: '{}' });
      await work(storage);
    } finally {
      await storage.close();
    }
  } finally {
    await identity.close();
  }
  expect(failures).toEqual([]);
  return warnings;
}

const write = (storage: LevelStorage) =>
  append(storage, logWrite(p1, { hardState: hardState(2), entries: entries(1, 5, 2) }));

function expectWritten(storage: LevelStorage): void {
  expect(storage.group(p1).hardState).toEqual(hardState(2));
  expect(read(storage, p1, 1, 99)).toEqual(bodies(entries(1, 5, 2)));
}

const identityFile = (): string => path.join(directory, 'identity.json');

test('only a leveldb directory has a new format', async () => {
  await run('wal');
  expect(readChecked(identityFile())).toMatchObject({ formatVersion: 4 });
  expect(readChecked(identityFile())).not.toHaveProperty('logStore');
  fs.rmSync(directory, { recursive: true });
  await run('leveldb');
  expect(readChecked(identityFile())).toMatchObject({ formatVersion: 5, logStore: 'leveldb' });
  await run('wal');
  expect(readChecked(identityFile()), 'after a start with the other setting').toMatchObject({ formatVersion: 5 });
});

test('no LevelDB is created among the files of a write-ahead log', async () => {
  await run('wal', write);
  for (const name of ['identity.json', 'HIGHWATER']) fs.rmSync(path.join(directory, name));
  await expect(open(directory, { logStore: 'leveldb' })).rejects.toThrow(/log held a database and holds none now/);
  expect(logStoreIn(directory)).toBe('wal');
});

describe.each(logStores)('a directory created with %s', (created) => {
  const other = created === 'wal' ? 'leveldb' : 'wal';

  test('keeps its store and its log under the other setting, with a warning', async () => {
    expect(await run(created, write)).toEqual([]);
    expect(await run(other, expectWritten)).toEqual([
      expect.stringContaining(`storage.logStore is ${other}, but the data directory was created with ${created}`),
    ]);
    expect(await run(created, expectWritten)).toEqual([]);
    expect(logStoreIn(directory)).toBe(created);
  });

  test('opens after a crash at any step of its creation, even if the setting has changed', async () => {
    const outcomes = new Set<LogStoreName>();
    for (let count = 0, crashed = true; crashed; count += 1) {
      fs.rmSync(directory, { recursive: true, force: true });
      crashed = await crashesAfter(count, () => run(created));
      const expected = fs.existsSync(identityFile()) ? created : other;
      await run(other, write);
      await run(other, expectWritten);
      expect([storedLogStore(directory), logStoreIn(directory)]).toEqual([expected, expected]);
      outcomes.add(expected);
    }
    expect(outcomes.size).toBe(2);
  });

  test('is replaced by one with the configured store when quarantined, and is restored with its own', async () => {
    await run(created, write);
    const marker = { kind: 'damaged', reason: 'test', atStartup: true } as const;
    await quarantineDirectory(directory, { marker, wallMs: 0, setAsideMax: 1 });
    await (await openIdentity({ directory, nodeId: 'n1' as NodeId, clusterName: 'dev', logStore: other })).close();
    await (await open(directory, small)).close();
    expect(logStoreIn(directory)).toBe(other);
    expect(await unquarantine({ data: directory })).toMatchObject({ type: 'restored', repair: 'none' });
    await run(other, expectWritten);
    expect(logStoreIn(directory)).toBe(created);
  });

  test('reclaims the space of compacted entries when the disk is low', async () => {
    const logBytes = (): number => {
      const log = path.join(directory, 'log');
      const files = fs.readdirSync(log).map((name) => fs.statSync(path.join(log, name), { throwIfNoEntry: false }));
      return files.reduce((sum, file) => sum + (file?.size ?? 0), 0);
    };
    const sizes = { writeBufferBytes: 4 * MiB, logSegmentBytes: 256 * 1024, spaceCheckMs: 10 };
    const work = async (storage: LevelStorage): Promise<void> => {
      for (let index = 1; index <= 100; index += 1) {
        const large = entry(index, 1, 'x'.repeat(64 * 1024));
        await append(storage, logWrite(p1, { hardState: hardState(1), entries: [large] }));
      }
      storage.stageState(p1, [], machineState(100));
      await settled(storage);
      await append(storage, logWrite(p1, { compact: 99 }));
      expect(logBytes()).toBeGreaterThan(6 * MiB);
      storage.saveSpace(true);
      await vi.waitFor(() => expect(logBytes()).toBeLessThan(2 * MiB), { timeout: 30_000 });
      expect(read(storage, p1, 100, 100)).toHaveLength(1);
    };
    await run(created, work, sizes);
  });
});
