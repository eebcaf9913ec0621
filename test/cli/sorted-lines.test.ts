/** The lines of an export come out in the order of their keys' bytes, however many runs they took. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { SortedLines } from '../../src/cli/import-export/sorted-lines.ts';
import { recordLine } from '../../src/libraries/import-export/export-format.ts';
import { seededRandom } from '../seed.ts';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'flotilla-sorted-'));
});
afterEach(() => rmSync(root, { recursive: true }));

const recordOf = (key: Buffer, value = 'é\t\n') => ({
  key,
  value: Buffer.from(value),
  contentType: undefined,
  ttlMs: 5,
});

it.each([
  ['in memory', 1e9, false],
  ['in runs with one line in a block', 20_000, true],
  ['in runs with several lines in a block', 80_000, true],
])('sorts %s', async (_, memoryBytesMax, usesFile) => {
  const random = seededRandom('sorted-lines');
  // Short keys of few bytes are often prefixes of each other.
  const randomKey = () => Array.from({ length: random.whole(1, 6) }, () => random.pick(['00', '09', '0a', '61', 'ff']));
  const names = new Set(Array.from({ length: 2000 }, () => randomKey().join('')));
  const records = [...names].map((hex) => recordOf(Buffer.from(hex, 'hex')));
  const directory = join(root, 'export');
  const lines = new SortedLines(directory, memoryBytesMax);
  for (const record of records) await lines.add(record);
  const expected = records.toSorted((one, other) => Buffer.compare(one.key, other.key)).map(recordLine);
  expect(await Array.fromAsync(lines.sorted())).toEqual(expected);
  expect(existsSync(directory)).toBe(usesFile);
  await lines.clear();
  expect(existsSync(directory)).toBe(false);
});

it('forgets the runs of an earlier attempt', async () => {
  const lines = new SortedLines(join(root, 'export'), 1);
  await lines.add(recordOf(Buffer.from('a'), 'old'));
  await lines.clear();
  const record = recordOf(Buffer.from('b'), 'new');
  await lines.add(record);
  expect(await Array.fromAsync(lines.sorted())).toEqual([recordLine(record)]);
  await lines.clear();
});

it('says what to do if the file cannot be written', async () => {
  const lines = new SortedLines(join(root, 'missing', 'export'), 1);
  await expect(lines.add(recordOf(Buffer.from('a')))).rejects.toThrow('Set TMPDIR');
});
