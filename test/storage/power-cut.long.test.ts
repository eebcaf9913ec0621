/** Simulates power failures by truncating log files to their last fsync. No acknowledged write may be lost. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { StorageConfig } from '../../src/config/config.ts';
import type { ReplicaId } from '../../src/core/raft/types.ts';
import type { Storage } from '../../src/core/ports/storage.ts';
import type { LogStoreName } from '../../src/storage/database.ts';
import { append, entries, entry, hardState, logWrite, p1, put, settled, stateOf, value } from './building.ts';
import { logStores, open, readLiveFiles, temporaryDirectory, writeFiles, type Files } from './directories.ts';
import { cutToSyncPoints } from './power-cut.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => fs.rmSync(directory, { recursive: true }));

interface Moment {
  readonly acknowledged: number;
  readonly files: Files;
  readonly logStore: LogStoreName;
}

/** Writes across several log files, and copies the disk while a batch is in flight. */
async function moments(logStore: LogStoreName, config: Partial<StorageConfig>): Promise<Moment[]> {
  const live = path.join(directory, 'live');
  const small = { writeBufferBytes: 64 * 1024, logSegmentBytes: 64 * 1024 };
  const storage = await open(live, { ...config, ...small, logStore, recordSyncPoints: true });
  const taken: Moment[] = [];
  let acknowledged = 0;
  for (let index = 1; index <= 160; index += 1) {
    const write = logWrite(p1, {
      hardState: hardState(1),
      entries: [{ ...entry(index, 1), body: Buffer.alloc(1900, index) }],
    });
    const durable = new Promise<void>((resolve) => storage.appendLog(write, resolve));
    storage.stageState(p1, [put(`key ${index}`, 'v'.repeat(500))], {
      appliedIndex: index - 1,
      appliedTerm: index > 1 ? 1 : 0,
      logTime: 0,
      keys: 0,
      bytes: 0,
      expiring: 0,
      remembered: 0,
    });
    storage.flush();
    if (index % 17 === 0) taken.push({ acknowledged, logStore, files: readLiveFiles(live) });
    await durable;
    acknowledged = index;
    if (index % 20 === 0) taken.push({ acknowledged, logStore, files: readLiveFiles(live) });
  }
  await storage.close();
  return taken;
}

/** What a node recovers after the power failure, or undefined if it refuses to start. */
async function lastIndexAfterCut(moment: Moment, options: { readonly withMark: boolean }): Promise<number | undefined> {
  const copy = fs.mkdtempSync(path.join(directory, 'copy-'));
  writeFiles(copy, moment.files);
  cutToSyncPoints(copy);
  if (!options.withMark) fs.rmSync(path.join(copy, 'HIGHWATER'));
  let storage: Storage | undefined;
  try {
    storage = await open(copy, { logStore: moment.logStore });
    return storage.log(p1).lastIndex();
  } catch (error) {
    if (error instanceof Error && error.name === 'StorageCorruption') return undefined;
    throw error;
  } finally {
    await storage?.close();
  }
}

describe.each(logStores)('with the log in %s', (logStore) => {
  test('nothing acknowledged is lost, at any moment', async () => {
    const taken = await moments(logStore, {});
    expect(taken.length).toBeGreaterThan(10);
    for (const moment of taken) {
      expect(await lastIndexAfterCut(moment, { withMark: true })).toBeGreaterThanOrEqual(moment.acknowledged);
      expect(await lastIndexAfterCut(moment, { withMark: false })).toBeGreaterThanOrEqual(moment.acknowledged);
    }
  });

  test('without sync acknowledged writes are lost, so this test can fail; with its mark the node notices', async () => {
    const taken = await moments(logStore, { sync: false });
    const lost: number[] = [];
    for (const moment of taken) {
      const found = await lastIndexAfterCut(moment, { withMark: false });
      lost.push(moment.acknowledged - (found ?? 0));
      if (found === undefined || found < moment.acknowledged) {
        expect(await lastIndexAfterCut(moment, { withMark: true })).toBeUndefined();
      }
    }
    expect(Math.max(...lost)).toBeGreaterThan(0);
  });

  test('a destroyed replica is either intact or tombstoned, and the next start finishes the deletion', async () => {
    const live = path.join(directory, 'live');
    const storage = await open(live, {
      logStore,
      recordSyncPoints: true,
      writeBufferBytes: 64 * 1024,
      stateFlushDelayMs: 0,
    });
    const values = Object.fromEntries(Array.from({ length: 300 }, (_, key) => [`key ${key}`, 'old']));
    await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 1100, 1) }));
    storage.stageState(
      p1,
      Object.keys(values).map((key) => put(key, 'old')),
      stateOf(values, 1100),
    );
    await settled(storage);
    const taken: { readonly acknowledged: boolean; readonly files: Files }[] = [];
    const sizes = new Set<number>();
    const progress = { gone: false };
    void storage.destroyGroup(p1, { replicaId: 1 as ReplicaId, configuration: Buffer.alloc(0) }).then(() => {
      progress.gone = true;
    });
    for (let last = false; !last; await new Promise(setImmediate)) {
      last = progress.gone;
      const files = readLiveFiles(live);
      const bytes = [...files.values()].reduce((sum, { length }) => sum + length, 0);
      // One copy for each batch, taken after its write and before its fsync.
      if (last || !sizes.has(bytes)) taken.push({ acknowledged: last, files });
      sizes.add(bytes);
    }
    await storage.close();

    for (const { acknowledged, files } of taken) {
      const copy = fs.mkdtempSync(path.join(directory, 'copy-'));
      writeFiles(copy, files);
      cutToSyncPoints(copy);
      const found = await open(copy, { logStore, stateFlushDelayMs: 0 });
      const { through, remains } = found.dead(p1);
      if (acknowledged) expect({ through, remains }).toEqual({ through: 1, remains: false });
      if (through === 0) {
        expect([found.log(p1).lastIndex(), value(found, p1, 'key 299')]).toEqual([1100, 'old']);
      } else {
        while (found.dead(p1).remains) await new Promise(setImmediate);
        found.createGroup(p1, 2 as ReplicaId);
        expect([found.log(p1).lastIndex(), value(found, p1, 'key 299')]).toEqual([0, undefined]);
      }
      await found.close();
    }
  });
});
