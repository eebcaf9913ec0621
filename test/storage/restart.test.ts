/** What a restart costs, and the space that it must not lose track of. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Scratch } from '../../src/base/bytes.ts';
import type { StateWrite } from '../../src/core/kv/types.ts';
import type { PartitionId } from '../../src/core/ports/ids.ts';
import type { LevelStorage } from '../../src/storage/level-storage.ts';
import { liveTables } from '../../src/storage/leveldb/manifest.ts';
import { ReclaimSchedule } from '../../src/storage/reclaim-schedule.ts';
import { append, del, entries, hardState, logWrite, machineState, p1, put, settled, value } from './building.ts';
import { open, temporaryDirectory } from './directories.ts';

const MiB = 1024 * 1024;
const small = { writeBufferBytes: MiB, tableBytesMax: MiB, stateFlushDelayMs: 0, spaceCheckMs: 20 };
const keys = Array.from({ length: 192 }, (_, index) => `key ${String(index).padStart(3, '0')}`);

let directory: string;
let storage: LevelStorage;

beforeEach(async () => {
  // The reclaiming that follows every start would race with that of a low disk. `bulk-deletes.long.test.ts` tests it.
  vi.spyOn(ReclaimSchedule.prototype, 'request').mockReturnValue();
  directory = temporaryDirectory();
  storage = await open(directory, small);
});

afterEach(async () => {
  vi.restoreAllMocks();
  await storage.close();
  fs.rmSync(directory, { recursive: true });
});

async function restart(): Promise<void> {
  await storage.close();
  storage = await open(directory, small);
}

async function keyComparisonsAtRestart(partitions: number): Promise<number> {
  for (let id = storage.partitions().length; id < partitions; id += 1) {
    await append(storage, logWrite(id as PartitionId, { hardState: hardState(1), entries: entries(1, 3, 1) }));
  }
  const compare = vi.spyOn(Buffer.prototype as Buffer, 'compare');
  await restart();
  const { length } = compare.mock.calls;
  compare.mockRestore();
  expect(storage.partitions()).toHaveLength(partitions);
  return length;
}

test('four times as many partitions take about four times the work to recover', async () => {
  const few = await keyComparisonsAtRestart(25);
  expect((await keyComparisonsAtRestart(100)) / few).toBeLessThan(6);
});

/** Counts a file with several links once. */
function stateBytes(): number {
  const state = path.join(directory, 'state');
  const names = fs.readdirSync(state, { recursive: true }) as string[];
  const files = names.flatMap((name) => fs.statSync(path.join(state, name), { throwIfNoEntry: false }) ?? []);
  return [...new Map(files.map(({ ino, size }) => [ino, size])).values()].reduce((sum, size) => sum + size, 0);
}

/** Writes 12 MiB and then makes them garbage. */
async function fillThen(change: (key: string) => StateWrite): Promise<void> {
  await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 2, 1) }));
  storage.stageState(p1, [put('kept', 'kept'), ...keys.map((key) => put(key, 'x'.repeat(64 * 1024)))], machineState(1));
  await settled(storage);
  storage.stageState(p1, keys.map(change), machineState(2));
  await settled(storage);
}

test.each([
  ['deleted', del],
  ['overwritten', (key: string) => put(key, 'small', 2)],
])('a low disk gets back the space of values %s before a restart', async (_, change) => {
  await fillThen(change);
  await restart();
  expect(stateBytes()).toBeGreaterThan(12 * MiB);
  storage.saveSpace(true);
  await expect.poll(stateBytes, { timeout: 10_000 }).toBeLessThan(MiB);
  expect(value(storage, p1, 'kept')).toBe('kept');
});

test('a low disk gets back compacted tables once the scan that used them has ended', async () => {
  await fillThen((key) => put(key, 'y'.repeat(4096), 2));
  await restart();
  const snapshot = storage.openSnapshot(p1);
  await snapshot.read(undefined, 1024, new Scratch());
  storage.saveSpace(true);
  const liveBytes = (): number => liveTables(path.join(directory, 'state')).reduce((sum, { bytes }) => sum + bytes, 0);
  await expect.poll(liveBytes, { timeout: 10_000 }).toBeLessThan(2 * MiB);
  expect(stateBytes()).toBeGreaterThan(12 * MiB);
  snapshot.close();
  await expect.poll(stateBytes, { timeout: 10_000 }).toBeLessThan(2 * MiB);
});
