/** Groups share a header record, but corruption in it affects only the group that reads it. */
import { expect, test } from 'vitest';
import { indexKey, nodePartition, RecordKind } from '../../../src/storage/format/keys.ts';
import { openMemoryStorage } from '../../tools/simulator/memory-storage.ts';
import { append, entries, hardState, logWrite, machineState, p1, p2, present, put, settled } from '../building.ts';
import { testConfig } from '../config.ts';

const stateHeadersKey = indexKey(nodePartition, RecordKind.stateHeaders, 0).toString('latin1');

test("a corrupt record is attributed to the group that reads it, and repaired by any group's next write", async () => {
  const storage = await openMemoryStorage({ automatic: true, config: { ...testConfig, stateFlushDelayMs: 0 } });
  for (const partition of [p1, p2]) {
    await append(storage, logWrite(partition, { hardState: hardState(1), entries: entries(1, 4, 1) }));
    storage.stageState(partition, [put('a', 'one')], machineState(3));
  }
  await settled(storage);
  const record = present(storage.records.state.get(stateHeadersKey));
  record[20] = present(record[20]) ^ 1;
  for (const partition of [p1, p2]) {
    const damage = expect.objectContaining({ name: 'StorageCorruption', partition }) as Error;
    expect(() => storage.openSnapshot(partition)).toThrow(damage);
  }
  storage.stageState(p2, [put('a', 'two')], machineState(4));
  await settled(storage);
  const snapshot = storage.openSnapshot(p1);
  expect(snapshot.machineState).toEqual(machineState(3));
  snapshot.close();
});

test("after a restart, a group's write keeps the other headers of its record", async () => {
  const storage = await openMemoryStorage({ automatic: true, config: { ...testConfig, stateFlushDelayMs: 0 } });
  for (const partition of [p1, p2]) {
    await append(storage, logWrite(partition, { hardState: hardState(1), entries: entries(1, 4, 1) }));
    storage.stageState(partition, [put('a', 'one')], machineState(3));
  }
  await settled(storage);
  const restarted = await storage.crash();
  restarted.stageState(p2, [put('a', 'two')], machineState(4));
  await settled(restarted);
  const last = await restarted.crash();
  expect([p1, p2].map((partition) => last.group(partition).machineState.appliedIndex)).toEqual([3, 4]);
});
