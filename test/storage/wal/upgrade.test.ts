/** Converting a format 2 log to a write-ahead log, including after an interrupted attempt. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { openWriteAheadLog } from '../../../src/storage/wal/write-ahead-log.ts';
import { testConfig } from '../config.ts';
import {
  contentOf,
  open,
  readFiles,
  smallDatabase,
  temporaryDirectory,
  writeFiles,
  type Files,
} from '../directories.ts';

let directory: string;
let expected: unknown;
beforeEach(async () => {
  directory = temporaryDirectory();
  const files = await smallDatabase();
  writeFiles(directory, files);
  const storage = await open(directory);
  expected = contentOf(storage);
  await storage.close();
  await turnBack(path.join(directory, 'log'));
});
afterEach(() => fs.rmSync(directory, { recursive: true }));

/** The same records in a LevelDB, as they were up to format 2. */
async function turnBack(logDirectory: string): Promise<void> {
  const log = await openWriteAheadLog({ directory: logDirectory, config: testConfig, mayCreate: false });
  const level = await openLevelDatabase({
    directory: `${logDirectory}.level`,
    config: testConfig,
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => {
      throw error;
    },
  });
  const batch = level.batch();
  for await (const [key, value] of log.scan({ from: Buffer.alloc(0), to: Buffer.alloc(32, 0xff) }))
    batch.put(key, value);
  await batch.write();
  await Promise.all([log.close(), level.close()]);
  fs.rmSync(logDirectory, { recursive: true });
  fs.renameSync(`${logDirectory}.level`, logDirectory);
}

async function expectAll(): Promise<void> {
  for (const _start of [1, 2]) {
    const storage = await open(directory);
    expect(contentOf(storage)).toEqual(expected);
    await storage.close();
  }
  expect(fs.readdirSync(directory).filter((name) => name.startsWith('log'))).toEqual(['log']);
  expect(fs.existsSync(path.join(directory, 'log', 'CURRENT'))).toBe(false);
}

test('all records are kept', expectAll);

test('an upgrade interrupted while copying starts over', async () => {
  fs.mkdirSync(path.join(directory, 'log.new'));
  fs.writeFileSync(path.join(directory, 'log.new', '00000001-00000000.wal'), 'half of it');
  await expectAll();
});

test('one that was interrupted between its renames is finished', async () => {
  const before: Files = readFiles(path.join(directory, 'log'));
  const storage = await open(directory);
  await storage.close();
  fs.renameSync(path.join(directory, 'log'), path.join(directory, 'log.new'));
  writeFiles(path.join(directory, 'log.old'), before);
  await expectAll();
});

test('one that was interrupted before its cleanup leaves nothing', async () => {
  const before: Files = readFiles(path.join(directory, 'log'));
  const storage = await open(directory);
  await storage.close();
  writeFiles(path.join(directory, 'log.old'), before);
  await expectAll();
});
