/** What a short range read on LevelDB costs, and that it still shows one state and detects corruption. */
import fs from 'node:fs';
import path from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { StateWrite } from '../../../src/core/kv/types.ts';
import type { Storage, ValueRange } from '../../../src/core/ports/storage.ts';
import { rotIntoDeletion } from '../bit-rot.ts';
import { append, bytes, del, entries, hardState, logWrite, machineState, p1, put, settled } from '../building.ts';
import { open, temporaryDirectory } from '../directories.ts';

const config = { stateFlushDelayMs: 0, headerReadPauseMs: 0, tableCheckMs: 60_000 };
const range: ValueRange = {
  from: bytes('b/'),
  to: bytes('b0'),
  reverse: false,
  limit: 20,
  bytesMax: 1e6,
  keysOnly: false,
  expiredBy: 0,
  expiredMax: 1,
};
const listed = ['b/1 <one>', 'b/2 <two>'];

let directory: string;
let storage: Storage;

/** Reopening flushes LevelDB's log to a table. */
beforeEach(async () => {
  directory = temporaryDirectory();
  const first = await open(directory, config);
  await append(first, logWrite(p1, { hardState: hardState(1), entries: entries(1, 3, 1) }));
  const puts = ['a', ...listed, 'c'].map((key) => put(key, 'v'));
  first.stageState(p1, puts, machineState(1));
  await settled(first);
  await first.close();
  storage = await open(directory, config, () => undefined);
});

afterEach(async () => {
  vi.restoreAllMocks();
  await storage.close();
  fs.rmSync(directory, { recursive: true });
});

async function list(): Promise<string[]> {
  return (await storage.values(p1, range)).values.map(({ key }) => Buffer.from(key).toString());
}

test.each(['staged', 'durable'])('lease marks are those of the start of the read, when they were %s', async (state) => {
  const lease = { home: 1, revision: 1 };
  const attach = (key: string, revision: number | undefined): StateWrite => {
    const attachment = revision === undefined ? undefined : { lease, recordRevision: 1, revision };
    return { type: 'attachment', key: bytes(key), attachment, previous: undefined };
  };
  // The attachment of b/4 is left over from an earlier value.
  const writes = [put('b/3', 'v', 2), attach('b/3', 2), put('b/4', 'v', 2), attach('b/4', 1)];
  storage.stageState(p1, [...writes, { type: 'lease_count', count: 1 }], machineState(2));
  if (state === 'durable') await settled(storage);
  const marked = async (): Promise<string[]> => {
    const { values } = await storage.values(p1, { ...range, markLeased: true });
    return values.filter(({ leased }) => leased).map(({ key }) => Buffer.from(key).toString());
  };
  const during = marked();
  storage.stageState(p1, [del('b/3'), attach('b/3', undefined), put('b/4', 'v', 3), attach('b/4', 3)], machineState(3));
  await settled(storage);
  expect([await during, await marked()]).toEqual([['b/3'], ['b/4']]);
});

test('a read opens one iterator, in the step that captures the staged values, and closes its snapshot', async () => {
  const [iterators, snapshots] = (['iterator', 'snapshot'] as const).map((name) =>
    vi.spyOn(ClassicLevel.prototype, name),
  );
  storage.stageState(p1, [put('b/3', 'v', 2)], machineState(2));
  const listing = list();
  expect(iterators).toHaveBeenCalledTimes(1);
  expect(snapshots).toHaveBeenCalledTimes(1);
  const closed = vi.spyOn(snapshots!.mock.results[0]!.value, 'close');
  storage.stageState(p1, [del('b/1 <one>'), del('b/3'), put('b/4', 'v', 3)], machineState(3));
  await settled(storage);
  expect(await listing).toEqual([...listed, 'b/3']);
  expect(closed).toHaveBeenCalled();
});

test('a read fails instead of omitting a key that corruption hides', async () => {
  rotIntoDeletion(path.join(directory, 'state'), '<two>');
  await expect(list()).rejects.toThrow(/table file \d+\.ldb is corrupt/);
});

test('a repeated read opens no iterator and verifies no block, and corruption still hides no key', async () => {
  for (let reads = 0; reads < 3; reads += 1) await list();
  const [iterators, fileReads] = [vi.spyOn(ClassicLevel.prototype, 'iterator'), vi.spyOn(fs, 'readSync')];
  expect(await list()).toEqual(listed);
  expect([iterators.mock.calls, fileReads.mock.calls]).toEqual([[], []]);
  rotIntoDeletion(path.join(directory, 'state'), '<two>');
  expect(await list()).toEqual(listed);
});
