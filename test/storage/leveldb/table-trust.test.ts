/** A start defers the verification of tables that only bit rot can have corrupted. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { readChecked, writeChecked } from '../../../src/storage/directory/checked-file.ts';
import { StorageCorruption } from '../../../src/storage/corruption.ts';
import { liveTables } from '../../../src/storage/leveldb/manifest.ts';
import { checkLater } from '../../../src/storage/leveldb/table-check.ts';
import { TableTrust } from '../../../src/storage/leveldb/table-trust.ts';
import { append, entries, hardState, logWrite, machineState, p1, present, put, settled, value } from '../building.ts';
import { open } from '../directories.ts';
import { skipWithout } from '../../system.ts';

let directory: string;

/** Writes values to the state database's tables, and verifies all of them with a start. */
beforeEach(async () => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), 'flotilla-trust-'));
  const storage = await open(directory, { stateFlushDelayMs: 0 });
  await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }));
  const values = Array.from({ length: 400 }, (_, number) => put(`key ${number}`, 'x'.repeat(500)));
  storage.stageState(p1, values, machineState(1));
  await settled(storage);
  await storage.close();
  // LevelDB writes its log out as a table when it opens.
  for (let start = 0; start < 2; start += 1) await (await open(directory)).close();
});

afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(directory, { recursive: true, force: true });
});

/** Pretends that the node wrote to its log for an hour after the last change to its tables. */
function livedOn(): void {
  const inAnHour = Date.now() / 1000 + 3600;
  fs.utimesSync(path.join(directory, 'HIGHWATER'), inAnHour, inAnHour);
}

function bootFile(): string {
  return path.join(directory, 'boot.json');
}

/** In the middle of a value, in a block that opening the storage does not read. */
function damageTable(): void {
  const state = path.join(directory, 'state');
  const table = path.join(state, present(fs.readdirSync(state).find((name) => name.endsWith('.ldb'))));
  const content = fs.readFileSync(table);
  content[80_000] = present(content[80_000]) ^ 1;
  fs.writeFileSync(table, content);
}

test('bit rot is found in the background after the start', async () => {
  damageTable();
  livedOn();
  const told: unknown[] = [];
  const storage = await open(directory, {}, (error) => told.push(error));
  expect(value(storage, p1, 'key 199')).toBe('x'.repeat(500));
  await expect.poll(() => told).toEqual([expect.any(StorageCorruption)]);
  expect(String(told[0])).toMatch(/table file \d+\.ldb is corrupt: block at \d+ does not match its checksum/);
  await storage.close();
});

test('verified tables are trusted by the next start too', async () => {
  livedOn();
  const told: unknown[] = [];
  const storage = await open(directory, {}, (error) => told.push(error));
  await expect.poll(() => fs.existsSync(bootFile())).toBe(true);
  await storage.close();
  expect(told).toEqual([]);
});

test('tables that cannot be opened for lack of descriptors count as neither corrupt nor verified', async () => {
  const state = path.join(directory, 'state');
  const tables = liveTables(state);
  expect(tables.length).toBeGreaterThan(0);
  const always = (): Promise<boolean> => Promise.resolve(true);
  const opening = vi.spyOn(fs.promises, 'open');
  opening.mockRejectedValue(Object.assign(new Error('too many open files'), { code: 'EMFILE' }));
  expect(await checkLater(tables, always)).toBe(false);
  opening.mockRestore();
  expect(await checkLater(tables, always)).toBe(true);
  // Compacted away meanwhile.
  for (const { file } of tables) fs.rmSync(file);
  expect(await checkLater(tables, always)).toBe(true);
});

function newTrust(onFailure: (error: unknown) => void): TableTrust {
  const after = (_ms: number, callback: () => void) => {
    const timer = setImmediate(callback);
    return () => clearImmediate(timer);
  };
  return new TableTrust({
    directory,
    highWaterFile: path.join(directory, 'HIGHWATER'),
    tableCheckMs: 1,
    after,
    onFailure,
  });
}

test("the margin is a whole round of the previous run's check, and an allowance for a stall", () => {
  skipWithout('Linux');
  writeChecked(bootFile(), { ...(readChecked(bootFile()) as object), tableCheckMs: 1000 });
  const { mtimeMs } = fs.statSync(path.join(directory, 'HIGHWATER'));
  // Each check visits 16 tables.
  expect(mtimeMs - newTrust(() => undefined).before(160)).toBeCloseTo(10 * 1000 + 10_000);
});

test('the background verification covers every trusted table before it vouches for them', async () => {
  const table = present(liveTables(path.join(directory, 'state'))[0]);
  const intact = { ...table, file: path.join(directory, 'intact.ldb') };
  fs.copyFileSync(table.file, intact.file);
  damageTable();
  const told: unknown[] = [];
  newTrust((error) => told.push(error)).check([intact, table, intact]);
  await expect.poll(() => told).toEqual([expect.any(StorageCorruption)]);
  expect(fs.existsSync(bootFile())).toBe(false);
});

const reasons: readonly (readonly [why: string, prepare: () => void | Promise<void>])[] = [
  ['its file was changed since the node lived', () => undefined],
  [
    'the system was started anew',
    () => {
      livedOn();
      writeChecked(bootFile(), { ...(readChecked(bootFile()) as object), bootId: 'another' });
    },
  ],
  [
    'no start has found it whole',
    () => {
      livedOn();
      fs.rmSync(bootFile());
    },
  ],
  [
    'the last start used it and did not live until it was checked',
    async () => {
      livedOn();
      await (await open(directory, {}, () => undefined)).close();
      livedOn();
    },
  ],
  [
    'it may not have been looked at since it was changed',
    () => {
      livedOn();
      writeChecked(bootFile(), { ...(readChecked(bootFile()) as object), tableCheckMs: 2 * 3_600_000 });
    },
  ],
  [
    'the directory is a copy',
    () => {
      const copy = `${directory}-copy`;
      fs.cpSync(directory, copy, { recursive: true });
      fs.rmSync(directory, { recursive: true });
      fs.renameSync(copy, directory);
      livedOn();
    },
  ],
];
test.each(reasons)('a table is checked before it is used when %s', async (_, prepare) => {
  damageTable();
  await prepare();
  await expect(open(directory)).rejects.toThrow(/table file \d+\.ldb is corrupt/);
});
