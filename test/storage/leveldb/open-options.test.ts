/** The options that reach LevelDB. */
import fs from 'node:fs';
import { ClassicLevel } from 'classic-level';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { StorageConfig } from '../../../src/config/config.ts';
import { storage } from '../../../src/config/sections/storage.ts';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';

// classic-level reads every number as 32 bits, so a larger one would wrap around.
test('the highest allowed settings reach LevelDB as numbers of 32 bits', async () => {
  const highest = Object.entries(storage.properties).flatMap(([name, { check }]) =>
    check['maximum'] === undefined ? [] : [[name, check['maximum']]],
  );
  const open = vi.spyOn(ClassicLevel.prototype as unknown as { _open(options: object): unknown }, '_open');
  const directory = temporaryDirectory();
  const database = await openLevelDatabase({
    directory,
    config: { ...testConfig, ...(Object.fromEntries(highest) as Partial<StorageConfig>) },
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  onTestFinished(async () => {
    open.mockRestore();
    await database.close();
    fs.rmSync(directory, { recursive: true });
  });
  const [options] = open.mock.calls[0]!;
  expect(options).toMatchObject({ cacheSize: 2 ** 32 - 1 });
  expect(Object.entries(options).filter(([, value]) => typeof value === 'number' && value >= 2 ** 32)).toEqual([]);
});

test('a batch is written with a sync', async () => {
  const directory = temporaryDirectory();
  const database = await openLevelDatabase({
    directory,
    config: testConfig,
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  const batches = vi.spyOn(ClassicLevel.prototype, 'batch');
  onTestFinished(async () => {
    batches.mockRestore();
    await database.close();
    fs.rmSync(directory, { recursive: true });
  });
  const batch = database.batch();
  const write = vi.spyOn(batches.mock.results[0]!.value, 'write');
  batch.put(Buffer.from('key'), Buffer.from('value'));
  await batch.write();
  expect(write).toHaveBeenCalledWith({ sync: true });
});
