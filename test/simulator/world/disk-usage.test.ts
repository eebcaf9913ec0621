/** Stored data uses up a simulated disk. */
import { expect, test } from 'vitest';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { DatabaseName } from '../../../src/storage/database.ts';
import { Random } from '../../tools/simulator/random.ts';
import { SimDisk } from '../../tools/simulator/world/disk.ts';
import { goodDisk } from './disk-driver.ts';

/** Ten bytes long. */
const keyOf = (partition: number, name: string): Buffer =>
  Buffer.from(`\0\0\0${String.fromCharCode(partition)}${name}`.padEnd(10));

function openDisk(compressedShare = 1) {
  const disk = new SimDisk({
    nodeId: 'n1' as NodeId,
    clusterName: 'test',
    random: new Random(1).next,
    after(_delayMs, run) {
      queueMicrotask(run);
      return () => undefined;
    },
    faults: () => goodDisk,
    compressedShare,
  });
  disk.setCapacity(1000);
  const { databases } = disk.open();
  /** Without `valueBytes`, it deletes the record. */
  const write = (database: DatabaseName, key: Buffer, valueBytes?: number): Promise<void> => {
    const batch = databases[database].batch();
    if (valueBytes === undefined) batch.delete(key);
    else batch.put(key, Buffer.alloc(valueBytes));
    return batch.write();
  };
  const measure = (): unknown => {
    let measured: unknown;
    disk.space.measure((free, total) => (measured = { free, total }));
    return measured;
  };
  return { disk, databases, write, measure };
}

test('records take space until they are overwritten, deleted or wiped', async () => {
  const { disk, write, measure } = openDisk();
  await write('log', keyOf(1, 'a'), 90);
  await write('state', keyOf(1, 'a'), 190);
  await write('state', keyOf(2, 'a'), 290);
  expect(measure()).toEqual({ free: 400, total: 1000 });
  expect(disk.usage.storedBytesOf(1 as PartitionId)).toBe(300);
  await write('state', keyOf(2, 'a'), 40);
  await write('log', keyOf(1, 'a'));
  expect(measure()).toEqual({ free: 750, total: 1000 });
  disk.kill();
  disk.wipe();
  expect(measure()).toEqual({ free: 1000, total: 1000 });
});

test('a batch that does not fit fails, and later ones take no space after a restart', async () => {
  const { disk, write, measure } = openDisk();
  await write('state', keyOf(1, 'a'), 590);
  await expect(write('state', keyOf(1, 'b'), 391)).rejects.toMatchObject({ code: 'ENOSPC' });
  // LevelDB acknowledges this one, and loses it when it is reopened.
  await write('state', keyOf(1, 'c'), 90);
  disk.kill();
  expect(measure()).toEqual({ free: 400, total: 1000 });
});

test('compression shrinks the state and its approximate size, but not the log', async () => {
  const { databases, write, measure } = openDisk(0.25);
  await write('state', keyOf(1, 'a'), 1990);
  await write('log', keyOf(1, 'a'), 90);
  expect(measure()).toEqual({ free: 400, total: 1000 });
  expect(await databases.state.approximateBytes(keyOf(1, ''), keyOf(2, ''))).toBe(500);
  expect(await databases.log.approximateBytes(keyOf(1, ''), keyOf(2, ''))).toBe(100);
});

test('another program takes space, but never adds any', async () => {
  const { disk, write, measure } = openDisk();
  disk.setFreeBytes(300);
  expect(measure()).toEqual({ free: 300, total: 1000 });
  await write('state', keyOf(1, 'a'), 790);
  expect(measure()).toEqual({ free: 200, total: 1000 });
});
