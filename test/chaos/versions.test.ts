/** Tests the version checker, including histories that it must reject. Many other tests depend on it. */
import { expect, test } from 'vitest';
import type { Read, Write, WriteOutcome } from '../tools/chaos/versions.ts';
import { violations } from './violations.ts';

function write(version: number, [startedAt, endedAt]: readonly [number, number], outcome: WriteOutcome): Write {
  return { key: 'k', version, startedAt, endedAt, outcome };
}

function read(version: number, [startedAt, endedAt]: readonly [number, number]): Read {
  return { key: 'k', version, startedAt, endedAt };
}

const first = write(1, [0, 10], 'acknowledged');
const second = write(2, [20, 30], 'acknowledged');

test('a history in which every read sees the newest version is accepted', () => {
  const reads = [read(0, [-2, -1]), read(1, [11, 12]), read(1, [21, 22]), read(2, [25, 26]), read(2, [31, 32])];
  expect(violations({ writes: [first, second], reads })).toEqual([]);
});

test('a read that overlaps a write may see the version before it or the new one', () => {
  expect(violations({ writes: [first], reads: [read(0, [1, 2]), read(1, [9, 11])] })).toEqual([]);
});

test('a read that misses an earlier acknowledged write is rejected', () => {
  expect(violations({ writes: [first, second], reads: [read(1, [31, 32])] }).slice(0, 2)).toEqual([
    'key "k" is not linearizable: a get returned a value that had already been overwritten or deleted',
    '  [31, 32] reader get -> "1", revision 1',
  ]);
  expect(violations({ writes: [first], reads: [read(0, [11, 12])] })).not.toEqual([]);
});

test('a read that sees an older version than an earlier read is rejected, whatever the outcome of the write', () => {
  const reads = [read(2, [22, 23]), read(1, [24, 25])];
  expect(violations({ writes: [first, write(2, [20, 90], 'unknown')], reads }).slice(0, 2)).toEqual([
    'key "k" is not linearizable: no ordering of the earlier operations explains this result',
    '  [24, 25] reader get -> "1", revision 1',
  ]);
});

test('reads that overlap may disagree', () => {
  expect(violations({ writes: [first, second], reads: [read(2, [22, 25]), read(1, [24, 26])] })).toEqual([]);
});

test('an unknown write may be seen or not, and once seen it stays', () => {
  const writes = [first, write(2, [20, 30], 'unknown')];
  expect(violations({ writes, reads: [read(1, [31, 32])] })).toEqual([]);
  expect(violations({ writes, reads: [read(1, [31, 32]), read(2, [33, 34])] })).toEqual([]);
  expect(violations({ writes, reads: [read(2, [31, 32]), read(1, [33, 34])] })).not.toEqual([]);
});

test('a write answered "not applied" is never seen', () => {
  const refused = { ...write(2, [20, 30], 'not_applied'), response: '503' };
  expect(violations({ writes: [first, refused], reads: [read(2, [90, 91])] }).slice(0, 2)).toEqual([
    'key "k" is not linearizable: a get returned a value that no put could have written',
    '  [90, 91] reader get -> "2", revision 2',
  ]);
});

test('a read of a version that was never written, or not yet, is rejected', () => {
  expect(violations({ writes: [first], reads: [read(7, [11, 12])] })).not.toEqual([]);
  expect(violations({ writes: [first, second], reads: [read(2, [15, 19])] })).not.toEqual([]);
});

test('keys are checked separately', () => {
  const other: Write = { ...second, key: 'other' };
  expect(violations({ writes: [first, other], reads: [read(1, [31, 32])] })).toEqual([]);
});

test('a version that does not increase is rejected', () => {
  expect(violations({ writes: [second, write(1, [40, 50], 'acknowledged')], reads: [] })).not.toEqual([]);
});

test('a violation includes the response to the write', () => {
  const answered = { ...first, response: '201 through n1' };
  expect(violations({ writes: [answered], reads: [read(0, [11, 12])] })).toContain(
    '  [0, 10] writer (201 through n1) put "1" -> done, revision 1',
  );
});
