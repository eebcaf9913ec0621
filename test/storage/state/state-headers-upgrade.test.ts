/** Upgrading from format 3, in which each group's machine state had its own record. */
import { beforeEach, expect, test } from 'vitest';
import { Scratch } from '../../../src/base/bytes.ts';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { groupKey, indexKey, nodePartition, RecordKind } from '../../../src/storage/format/keys.ts';
import { openMemoryStorage, type MemoryStorage } from '../../../src/testing/sim/memory-storage.ts';
import { encodeNumbers } from '../../../src/storage/format/sealing.ts';
import {
  append,
  entries,
  hardState,
  logWrite,
  machineState,
  p1,
  p2,
  present,
  put,
  settled,
  value,
} from '../building.ts';
import { testConfig } from '../config.ts';

const stateHeadersKey = indexKey(nodePartition, RecordKind.stateHeaders, 0).toString('latin1');
const oldKeys = [p1, p2].map((partition) => groupKey(partition, RecordKind.machineState).toString('latin1'));
const configuration = { index: 1 as LogIndex, body: Buffer.from('members') };
let storage: MemoryStorage;

beforeEach(async () => {
  storage = await openMemoryStorage({ automatic: true, config: { ...testConfig, stateFlushDelayMs: 0 } });
  for (const partition of [p1, p2]) {
    await append(storage, logWrite(partition, { hardState: hardState(1), entries: entries(1, 4, 1) }));
  }
  storage.stageState(p1, [put('a', 'one')], machineState(3), configuration);
  storage.stageState(p2, [put('a', 'two')], machineState(4));
  await settled(storage);
  expect(storage.records.state.delete(stateHeadersKey)).toBe(true);
  putOld(0, [...Object.values({ ...machineState(3) }), 0, 1, 1]);
  putOld(1, [...Object.values({ ...machineState(4) }), 0, 0, 0]);
});

function putOld(at: number, fields: readonly number[]): void {
  const partition = present([p1, p2][at]);
  const { value: record } = encodeNumbers(new Scratch(), partition, RecordKind.machineState, fields);
  storage.records.state.set(present(oldKeys[at]), Buffer.from(record));
}

test('all data is kept, and markers replace the old records', async () => {
  for (let start = 1; start <= 2; start += 1) {
    storage = await storage.crash();
    expect([p1, p2].map((partition) => storage.group(partition).machineState)).toEqual([
      machineState(3),
      machineState(4),
    ]);
    expect([value(storage, p1, 'a'), value(storage, p2, 'a')]).toEqual(['one', 'two']);
    expect(storage.group(p1).configuration).toEqual(configuration);
    expect(oldKeys.map((key) => storage.records.state.get(key)?.length)).toEqual([5, 5]);
  }
});

test('a group whose old record is missing is corrupt', async () => {
  storage.records.state.delete(present(oldKeys[1]));
  await expect(storage.crash()).rejects.toThrow('partition 2: machine state is missing');
});

test('after the upgrade, lost headers are not looked for in the old records', async () => {
  storage = await storage.crash();
  expect(storage.records.state.delete(stateHeadersKey)).toBe(true);
  await expect(storage.crash()).rejects.toThrow('partition 1: machine state is missing');
});
