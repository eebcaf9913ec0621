import fs from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { valueKey } from '../../../src/storage/format/keys.ts';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { bytes, p1 } from '../building.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';

test('a bulk scan takes its records in one read, within its size', async () => {
  const directory = temporaryDirectory();
  const database = await openLevelDatabase({
    directory,
    config: testConfig,
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  onTestFinished(async () => {
    await database.close();
    fs.rmSync(directory, { recursive: true });
  });
  const keyOf = (number: number): Buffer => valueKey(p1, 0, bytes(String(1000 + number)));
  const batch = database.batch();
  for (let number = 0; number < 1000; number += 1) batch.put(keyOf(number), Buffer.alloc(1000));
  await batch.write();
  const reads = async (bulkBytes?: number): Promise<number[]> => {
    const sizes: number[] = [];
    const range = { from: keyOf(0), to: keyOf(999), atOnce: 1000, bulkBytes };
    for await (const chunk of database.scanChunks(range)) sizes.push(chunk.length);
    return sizes;
  };
  expect(await reads()).toEqual([256, 256, 256, 232]);
  expect(await reads(2_000_000)).toEqual([1000]);
  expect(await reads(300_000)).toHaveLength(4);
});
