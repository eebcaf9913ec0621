import fs from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { afterAllKeys, indexKey, nodePartition, RecordKind, valueKey } from '../../../src/storage/format/keys.ts';
import { openLevelDatabase, type LevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { bytes, p1 } from '../building.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';

async function open(): Promise<{ database: LevelDatabase; directory: string }> {
  const directory = temporaryDirectory();
  const database = await openLevelDatabase({
    directory,
    config: { ...testConfig, writeBufferBytes: 64 * 1024, sync: false },
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  onTestFinished(async () => {
    await database.close();
    fs.rmSync(directory, { recursive: true });
  });
  return { database, directory };
}

function store(database: LevelDatabase, keys: readonly Buffer[]): Promise<void> {
  const batch = database.batch();
  for (const key of keys) batch.put(key, bytes('live'));
  return batch.write();
}

test('the compaction of a range does not start again for every table that is flushed meanwhile', async () => {
  const { database, directory } = await open();
  let batches = 0;
  const write = (): Promise<void> => {
    const batch = database.batch();
    batches += 1;
    for (let key = 0; key < 100; key += 1) batch.put(valueKey(p1, 0, bytes(`${key}/${batches}`)), Buffer.alloc(1000));
    batch.put(indexKey(nodePartition, RecordKind.stateHeaders, 0), Buffer.alloc(1));
    return batch.write();
  };
  for (let left = 60; left > 0; left -= 1) await write();
  const compaction = database.compactRange(valueKey(p1, 0, bytes('4')), valueKey(p1, 0, bytes('5')));
  for (let left = 60; left > 0; left -= 1) await write();
  await compaction;
  // One repetition, and a last look that finds nothing.
  const attempts = fs.readFileSync(path.join(directory, 'LOG'), 'latin1').match(/Manual compaction at level-0/g);
  expect(attempts?.length).toBeLessThanOrEqual(3);
});

test('rewriting a range deletes neither its bounds nor a key that extends one with zeros', async () => {
  const { database } = await open();
  const [from, to] = [valueKey(p1, 0, bytes('a')), valueKey(p1, 0, bytes('b'))];
  // The last one makes the longest key that a command can hold.
  const paddings = [0, 1, 2, 8, 16, 256, 1024, 4096, 0xfffe].map((length) => Buffer.alloc(length));
  const keys = [from, to].flatMap((bound) => paddings.map((zeros) => Buffer.concat([bound, zeros])));
  await store(database, keys);
  await database.rewriteRange(from, to);
  expect(keys.filter((key) => database.get(key) === undefined).map(({ length }) => length)).toEqual([]);
});

test("the tombstones that steer compactions at the end of the key space delete none of the node's records", async () => {
  const { database } = await open();
  const keys = [RecordKind.batchSequence, RecordKind.stateHeaders].flatMap((kind) =>
    [0, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER].map((index) => indexKey(nodePartition, kind, index)),
  );
  await store(database, keys);
  await database.compactLevel0();
  await Promise.all([database.rewriteRange(valueKey(p1, 0, bytes('a')), afterAllKeys), store(database, [])]);
  expect(keys.filter((key) => database.get(key) === undefined)).toEqual([]);
});
