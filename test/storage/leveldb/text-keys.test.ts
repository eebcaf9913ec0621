/** A scan that expects text returns any key whole, from one snapshot. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { scanChunks } from '../../../src/storage/leveldb/level-scan.ts';

const text = ['00', '61', '7f', 'c3a9', 'efbbbf', 'efbfbf', 'f09f9880'];
/** The replacement character itself, a surrogate, an overlong and a truncated sequence, and stray bytes. */
const other = ['efbfbd', 'eda080', 'c080', 'f09f', '80', 'ff'];
const part = fc.oneof({ weight: 12, arbitrary: fc.constantFrom(...text) }, fc.constantFrom(...other));
const key = fc.array(part, { minLength: 1, maxLength: 3 }).map((parts) => parts.join(''));
const bytesOf = (hex: string): Buffer => Buffer.from(hex, 'hex');

test('a scan equals the sorted keys at its start, or those of its snapshot', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-text-keys-'));
  const level = new ClassicLevel<Buffer, Buffer>(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
  onTestFinished(() => level.close().then(() => rmSync(directory, { recursive: true })));
  const shape = fc.record({
    hasSnapshot: fc.boolean(),
    reverse: fc.boolean(),
    keysOnly: fc.boolean(),
    limit: fc.constantFrom(1, 5, 100),
  });
  const keys = fc.uniqueArray(key, { minLength: 10, maxLength: 30 });
  const property = fc.property(keys, key, key, shape, async (stored, one, another, { hasSnapshot, ...options }) => {
    await level.clear();
    await level.batch(stored.map((hex) => ({ type: 'put', key: bytesOf(hex), value: bytesOf(hex) })));
    const [from, to] = [one, another].sort() as [string, string];
    const found: string[][] = [];
    const range = { from: bytesOf(from), to: bytesOf(to), atOnce: 1, hasTextKeys: true, ...options };
    const snapshot = hasSnapshot ? level.snapshot() : undefined;
    if (hasSnapshot) await level.clear();
    for await (const chunk of scanChunks(level, range, snapshot)) {
      found.push(...chunk.map((record) => record.map((bytes) => bytes.toString('hex'))));
      await level.clear();
    }
    await snapshot?.close();
    const within = stored.filter((hex) => hex >= from && hex <= to).sort();
    const expected = (options.reverse ? within.reverse() : within).slice(0, options.limit);
    expect(found).toEqual(expected.map((hex) => [hex, options.keysOnly ? '' : hex]));
  });
  await fc.assert(property, { numRuns: 200 });
});
