/** If single records are lost or changed, opening or reading reports which. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { LogIndex } from '../../src/core/raft/types.ts';
import { groupKey, indexKey, nodePartition, RecordKind, valueKey } from '../../src/storage/format/keys.ts';
import type { DatabaseName } from '../../src/storage/database.ts';
import { openMemoryStorage, type MemoryStorage, type MemoryStorageOptions } from '../tools/simulator/memory-storage.ts';
import {
  append,
  bytes,
  entries,
  hardState,
  logWrite,
  machineState,
  p1,
  present,
  put,
  read,
  settled,
  value,
} from './building.ts';
import { testConfig } from './config.ts';

const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern);
let storage: MemoryStorage;
const name = (key: Buffer): string => key.toString('latin1');
const entryKey = (index: number): string => name(indexKey(p1, RecordKind.logEntry, index));
const sequenceKey = (sequence: number): string => name(indexKey(nodePartition, RecordKind.batchSequence, sequence));
const sequences = (of: MemoryStorage): number[] =>
  [...of.records.log.keys()]
    .filter((key) => key.startsWith(name(groupKey(nodePartition, RecordKind.batchSequence))))
    .map((key) => Number(Buffer.from(key, 'latin1').readBigUInt64BE(5)))
    .sort((one, other) => one - other);

const options: MemoryStorageOptions = { automatic: true, config: { ...testConfig, stateFlushDelayMs: 0 } };

/** Six log batches and three state batches: ten entries, applied up to 8. The last two, of term 2, replaced others. */
beforeEach(async () => {
  storage = await openMemoryStorage(options);
  await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 4, 1) }));
  await append(storage, logWrite(p1, { entries: entries(5, 10, 1) }));
  storage.stageState(p1, [put('a', 'one')], machineState(8));
  await settled(storage);
  await append(storage, logWrite(p1, { hardState: hardState(2), truncate: 9 }));
  await append(storage, logWrite(p1, { entries: entries(9, 10, 2) }));
  storage.stageState(p1, [put('b', 'two')], machineState(8));
  await settled(storage);
  await append(storage, logWrite(p1, {}));
  storage.stageState(p1, [put('c', 'three')], machineState(8));
  await settled(storage);
  await append(storage, logWrite(p1, { hardState: hardState(2, 2) }));
});

function drop(database: DatabaseName, ...keys: string[]): void {
  for (const key of keys) expect(storage.records[database].delete(key)).toBe(true);
}

/** Replaces the log's record under `key` with the one from another disk. */
function putFrom(key: string, older: MemoryStorage): void {
  const record = present(older.records.log.get(key));
  expect(record.equals(present(storage.records.log.get(key)))).toBe(false);
  storage.records.log.set(key, record);
}

async function storageAtTerm1(): Promise<MemoryStorage> {
  const older = await openMemoryStorage({ automatic: true, config: testConfig });
  await append(older, logWrite(p1, { hardState: hardState(1), entries: entries(1, 4, 1) }));
  await append(older, logWrite(p1, { entries: entries(5, 10, 1) }));
  return older;
}

describe('the batch sequence', () => {
  test.each([
    ['one batch lost', 'log', [3], /^log batches 3 to 3 are missing$/],
    ['a run of batches lost', 'log', [3, 4, 5], /^log batches 3 to 5 are missing$/],
    ['the first lost', 'log', [1], /^log batches begin at 2, but batch 6 expects them to begin at 1$/],
    ['the last lost', 'log', [6], /^log batches end at 5, but 6 was acknowledged$/],
    ['all lost', 'log', [1, 2, 3, 4, 5, 6], /^log batches end at 0, but 6 was acknowledged$/],
    ["one of the state's lost", 'state', [2], /^state batches 2 to 2 are missing$/],
    ["the state's first lost", 'state', [1], /^state batches begin at 2, but batch 3 expects them to begin at 1$/],
  ] as const)('%s', async (_what, database, lost, message) => {
    drop(database, ...lost.map(sequenceKey));
    await expect(storage.crash()).rejects.toMatchObject({
      name: 'StorageCorruption',
      message: matching(message),
    });
  });

  test('a batch replaced by one from another history', async () => {
    const other = await openMemoryStorage({ automatic: true, config: testConfig });
    for (let round = 1; round <= 4; round += 1) await append(other, logWrite(p1, { hardState: hardState(7) }));
    putFrom(sequenceKey(4), other);
    await expect(storage.crash()).rejects.toThrow('log batch 5 does not follow the stored batch 4');
  });

  test('a last batch that is not the acknowledged one', async () => {
    const other = await storage.openCopy();
    await append(storage, logWrite(p1, { hardState: hardState(3) }));
    await append(other, logWrite(p1, { hardState: hardState(3), entries: entries(11, 11, 3) }));
    putFrom(sequenceKey(7), other);
    await expect(storage.crash()).rejects.toThrow('log batch 7 is not the one that was acknowledged');
  });

  test('a lost batch is reported at every start, however many follow it', async () => {
    for (let round = 1; round <= 1200; round += 1)
      await append(storage, logWrite(p1, { hardState: hardState(2 + round) }));
    drop('log', sequenceKey(20));
    const lost = 'log batches 20 to 20 are missing';
    for (let start = 1; start <= 3; start += 1) await expect(storage.crash()).rejects.toThrow(lost);
  });

  test('an identity older than the data it finds', async () => {
    const later = await storage.crash({ startCount: 5 });
    await append(later, logWrite(p1, { hardState: hardState(3) }));
    await expect(later.crash({ startCount: 4 })).rejects.toThrow(
      'log batches were written by start 5 of this node, but this is start 4',
    );
  });

  test('old records are deleted once their batches have left the log files, but the last 1,000 stay', async () => {
    const config = { ...testConfig, writeBufferBytes: 1000, batchBytesMax: 1000 };
    const kept = await openMemoryStorage({ automatic: true, config });
    for (let round = 1; round <= 1500; round += 1) await append(kept, logWrite(p1, { hardState: hardState(round) }));
    expect(sequences(kept)).toEqual(Array.from({ length: 1001 }, (_, offset) => 500 + offset));
    const reopened = await kept.crash();
    await append(reopened, logWrite(p1, { hardState: hardState(1501) }));
    expect(sequences(reopened)).toEqual(Array.from({ length: 1001 }, (_, offset) => 501 + offset));
    await reopened.crash();
  });

  test('large write buffers keep more of them', async () => {
    const config = { ...testConfig, writeBufferBytes: 20_000, batchBytesMax: 1000 };
    const kept = await openMemoryStorage({ automatic: true, config });
    // A hard state is 26 bytes: 1500 are not yet 4 x 20,000 bytes.
    for (let round = 1; round <= 1500; round += 1) await append(kept, logWrite(p1, { hardState: hardState(round) }));
    expect(sequences(kept)).toHaveLength(1500);
  });
});

describe('a group', () => {
  test.each([
    ['hard state', 'log', groupKey(p1, RecordKind.hardState)],
    ['log start', 'log', groupKey(p1, RecordKind.logStart)],
    ['machine state', 'state', indexKey(nodePartition, RecordKind.stateHeaders, 0)],
  ] as const)('without its %s', async (what, database, key) => {
    drop(database, name(key));
    await expect(storage.crash()).rejects.toMatchObject({ partition: p1, message: `partition 1: ${what} is missing` });
  });

  test('with state and no log', async () => {
    storage.records.log.clear();
    await expect(storage.crash()).rejects.toMatchObject({ name: 'StorageCorruption' });
    const unmarked = await openMemoryStorage(options);
    for (const [key, record] of storage.records.state) unmarked.records.state.set(key, record);
    await expect(unmarked.crash()).rejects.toThrow('partition 1: found state but no log');
  });

  test('whose state lost some or all batches reapplies them from its log', async () => {
    const older = await storage.openCopy();
    older.records.state.delete(sequenceKey(3));
    older.records.state.delete(name(valueKey(p1, 0, bytes('c'))));
    const opened = await older.crash();
    expect([value(opened, p1, 'b'), value(opened, p1, 'c')]).toEqual(['two', undefined]);
    older.records.state.clear();
    expect((await older.crash()).group(p1).machineState.appliedIndex).toBe(0);
  });

  test('with a hard state older than its log', async () => {
    putFrom(name(groupKey(p1, RecordKind.hardState)), await storageAtTerm1());
    await expect(storage.crash()).rejects.toThrow(
      'partition 1: hard state has term 1, but the last log entry has term 2',
    );
  });

  test('with entries lost in the middle, found at open', async () => {
    drop('log', entryKey(9));
    await expect(storage.crash()).rejects.toThrow('partition 1: log entries 9 to 9 are missing');
  });

  test('with a log that ends before the applied index', async () => {
    drop('log', entryKey(8), entryKey(9), entryKey(10));
    await expect(storage.crash()).rejects.toThrow('partition 1: applied up to 8, but the log holds 1 to 7');
  });

  test('with a truncated entry restored over its replacement, which breaks the chain', async () => {
    putFrom(entryKey(9), await storageAtTerm1());
    await expect(storage.crash()).rejects.toThrow('partition 1: log entry 10 does not follow the stored entry 9');
  });

  test('with an entry lost while it runs, found when it is read', async () => {
    drop('log', entryKey(3));
    expect(() => read(storage, p1, 1, 5)).toThrow('partition 1: log entry 3 is missing');
    expect(() => storage.log(p1).term(3 as LogIndex)).toThrow('partition 1: log entry 3 is missing');
  });

  test('with an old entry that reappears while it runs, found when it is read', async () => {
    putFrom(entryKey(9), await storageAtTerm1());
    expect(() => read(storage, p1, 8, 10)).toThrow('partition 1: log entry 10 does not follow the stored entry 9');
  });

  test('with a corrupt value: the error names the key, and other keys are served', async () => {
    const key = name(valueKey(p1, 0, bytes('a')));
    const turned = Buffer.from(present(storage.records.state.get(key)));
    turned[20] = present(turned[20]) ^ 4;
    storage.records.state.set(key, turned);
    const opened = await storage.crash();
    expect(() => value(opened, p1, 'a')).toThrow(
      /^partition 1: value of key "a" is corrupt: checksum [0-9a-f]{8}, stored [0-9a-f]{8}$/,
    );
    expect(value(opened, p1, 'b')).toBe('two');
  });

  test("with another key's value under its own", async () => {
    const other = present(storage.records.state.get(name(valueKey(p1, 0, bytes('b')))));
    storage.records.state.set(name(valueKey(p1, 0, bytes('a'))), other);
    const opened = await storage.crash();
    expect(() => value(opened, p1, 'a')).toThrow(/value of key "a" is corrupt/);
  });
});
