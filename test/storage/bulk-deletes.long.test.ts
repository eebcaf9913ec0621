/** The space of data that is deleted in bulk returns, although the disk is not low and no writes follow. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { StorageConfig } from '../../src/config/config.ts';
import type { StateWrite } from '../../src/core/kv/types.ts';
import type { PartitionId } from '../../src/core/ports/ids.ts';
import type { ReplicaId } from '../../src/core/raft/types.ts';
import type { LevelStorage } from '../../src/storage/level-storage.ts';
import { keyHash } from '../../src/core/kv/key-hash.ts';
import {
  append,
  bytes,
  del,
  entries,
  hardState,
  logWrite,
  machineState,
  p1,
  p2,
  put,
  read,
  settled,
  value,
} from './building.ts';
import { logStores, open, temporaryDirectory } from './directories.ts';

const MiB = 1024 * 1024;
const small = {
  writeBufferBytes: MiB,
  tableBytesMax: MiB,
  logSegmentBytes: MiB,
  stateFlushDelayMs: 0,
  spaceCheckMs: 50,
  mergeNiceness: 0,
};
const content = 'x'.repeat(MiB / 32);
/** 16 MiB. */
const keys = Array.from({ length: 512 }, (_, index) => `key ${index}`);
const moved = keys.filter((key) => keyHash(bytes(key)) >= 2 ** 31);
const removed = { replicaId: 1 as ReplicaId, configuration: bytes('removed') };

let directory: string;
let storage: LevelStorage;

beforeEach(() => void (directory = temporaryDirectory()));
afterEach(async () => {
  await storage.close();
  fs.rmSync(directory, { recursive: true });
});

async function start(settings: Partial<StorageConfig> = {}): Promise<void> {
  storage = await open(directory, { ...small, ...settings });
  for (const id of [p1, p2])
    await append(storage, logWrite(id, { hardState: hardState(1), entries: entries(1, 99, 1) }));
}

async function apply(writes: readonly StateWrite[], keysAfter: number): Promise<void> {
  const state = machineState(storage.durableAppliedIndex(p1) + 1);
  storage.stageState(p1, writes, { ...state, keys: keysAfter, bytes: keysAfter * content.length });
  await settled(storage);
}

async function fill(): Promise<void> {
  for (let at = 0; at < keys.length; at += 32)
    await apply(
      keys.slice(at, at + 32).map((key) => put(key, content)),
      at + 32,
    );
}

const dropMoved = (): Promise<void> => apply(moved.map(del), keys.length - moved.length);

/** Appends 16 MiB. */
async function fillLog(partition: PartitionId): Promise<void> {
  for (const entry of entries(100, 163, 1)) {
    await append(storage, logWrite(partition, { entries: [{ ...entry, body: Buffer.alloc(MiB / 4) }] }));
  }
}

async function shrinksTo(name: 'log' | 'state', mebibytes: number): Promise<void> {
  const size = (file: string): number =>
    fs.statSync(path.join(directory, name, file), { throwIfNoEntry: false })?.size ?? 0;
  const used = (): number => fs.readdirSync(path.join(directory, name)).reduce((sum, file) => sum + size(file), 0);
  await vi.waitFor(() => expect(used() / MiB).toBeLessThan(mebibytes), { timeout: 60_000 });
}

test.each([
  ['in tables', MiB],
  ['in the memtable', 24 * MiB],
])('half of the keys, %s', async (_, writeBufferBytes) => {
  await start({ writeBufferBytes });
  await fill();
  await dropMoved();
  await shrinksTo('state', 10);
  expect(keys.filter((key) => value(storage, p1, key) !== content)).toEqual(moved);
});

test('keys that a reader still saw when they were deleted', async () => {
  await start();
  await fill();
  const view = storage.openView(p1);
  await dropMoved();
  for (let round = 0; round < 50; round += 1) await apply([], keys.length - moved.length);
  view.close();
  await shrinksTo('state', 10);
});

test.each(logStores)('a removed replica, with its log in a %s', async (logStore) => {
  await start({ logStore });
  await fill();
  await fillLog(p1);
  await storage.destroyGroup(p1, removed);
  await shrinksTo('state', 2);
  await shrinksTo('log', 4);
  await storage.close();
  storage = await open(directory, { ...small, logStore });
  expect(read(storage, p2, 1, 99)).toHaveLength(99);
});

test('the state that a snapshot has replaced', async () => {
  await start();
  await fill();
  await storage.beginSnapshot(p1);
  await storage.completeSnapshot(p1, { ...machineState(200), keys: 0, bytes: 0 }, undefined);
  await append(storage, logWrite(p1, { install: [200, 1] }));
  await shrinksTo('state', 2);
});

test('what an earlier run has deleted', async () => {
  await start({ spaceCheckMs: 3_600_000 });
  await fill();
  await fillLog(p2);
  await dropMoved();
  await storage.destroyGroup(p2, removed);
  await storage.close();
  storage = await open(directory, small);
  await shrinksTo('state', 10);
  await shrinksTo('log', 4);
});

test('a replica with many keys is deleted without a flush delay after each batch', async () => {
  await start({ stateFlushDelayMs: 77 });
  await apply(
    Array.from({ length: 5000 }, (_, index) => put(`key ${index}`, '')),
    5000,
  );
  const timers = vi.spyOn(globalThis, 'setTimeout');
  await storage.destroyGroup(p1, removed);
  const delays = timers.mock.calls.filter(([, delayMs]) => delayMs === 77);
  timers.mockRestore();
  expect(delays.length).toBeLessThan(5);
});
