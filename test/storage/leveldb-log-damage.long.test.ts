/**
 * Corruption in a Raft log that is kept in LevelDB is always reported. `damage.long.test.ts` covers the other files.
 */
import { beforeAll, expect, test } from 'vitest';
import { present } from './building.ts';
import { judge, smallDatabase, type Files } from './directories.ts';

const undetected = /^(right|older state)$/;

let files: Files;
beforeAll(async () => {
  files = await smallDatabase('leveldb');
});

function fileOf(pattern: RegExp): readonly [name: string, content: Buffer] {
  const found = [...files].filter(([name, content]) => pattern.test(name) && content.length > 0);
  expect(found).toHaveLength(1);
  return present(found[0]);
}

function judgeWith(name: string, content: Buffer): Promise<string> {
  return judge(new Map([...files, [name, content]]), 'leveldb');
}

function judgeWithout(pattern: RegExp): Promise<string> {
  return judge(new Map([...files].filter(([name]) => !pattern.test(name))), 'leveldb');
}

test('an intact directory has everything that was acknowledged, even without its high-water mark', async () => {
  expect(await judge(files, 'leveldb')).toBe('right');
  expect(await judgeWithout(/^HIGHWATER$/)).toBe('right');
});

test.each([
  ['log file', /^log.*\.log$/, 41],
  ['table', /^log.*\.ldb$/, 23],
  ['manifest', /^log.*MANIFEST-\d+$/, 2],
])('a flipped bit anywhere in the %s is found', async (_, pattern, step) => {
  const [name, content] = fileOf(pattern);
  expect(content.length / step).toBeGreaterThan(40);
  for (let at = 0; at < content.length; at += step) {
    const flipped = Buffer.from(content);
    flipped[at] = present(flipped[at]) ^ (1 << (at % 8));
    expect(await judgeWith(name, flipped), `byte ${at}`).not.toMatch(undetected);
  }
});

test('a truncated log file is found by the high-water mark', async () => {
  const [name, content] = fileOf(/^log.*\.log$/);
  for (let length = 0; length < content.length; length += 197) {
    const verdict = await judgeWith(name, content.subarray(0, length));
    expect(verdict).toMatch(/^log batches end at \d+, but 36 was acknowledged$/);
  }
});

test.each([
  ['log file', /^log.*\.log$/, /was acknowledged/],
  ['table', /^log.*\.ldb$/, /is missing/],
  ['CURRENT', /^log.CURRENT$/, /held a database and holds none now/],
  ['directory', /^log/, /held a database and holds none now/],
])('a missing %s is found', async (_, pattern, message) => {
  expect(await judgeWithout(pattern)).toMatch(message);
});
