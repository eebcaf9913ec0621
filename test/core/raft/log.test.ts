/** The log behaves the same whether its entries are cached or on disk. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RaftLog } from '../../../src/core/raft/log.ts';
import { at, command, entriesOfTerms, inTerm, MemoryDisk } from './member.ts';

const terms = [1, 1, 2, 2, 2, 5];

/** The same log, with everything up to `stored` on disk and the rest in memory. */
function logOf(stored: number, cacheBytesMax = 1 << 20): { log: RaftLog; disk: MemoryDisk } {
  const entries = entriesOfTerms(terms);
  const disk = new MemoryDisk({ entries: entries.slice(0, stored) });
  const log = new RaftLog(disk, cacheBytesMax);
  for (const entry of entries.slice(stored)) log.append(entry);
  return { log, disk };
}

describe.each([0, 3, 6])('with %i of six entries on disk', (stored) => {
  test('it knows its end and every term', () => {
    const { log } = logOf(stored);
    expect([log.firstIndex, log.lastIndex, log.lastTerm]).toEqual([1, 6, 5]);
    expect([0, 1, 2, 3, 4, 5, 6, 7].map((index) => log.term(at(index)))).toEqual([0, ...terms, undefined]);
  });

  test('it reads any range, in as many chunks as needed', () => {
    const { log } = logOf(stored);
    for (let from = 1; from <= 6; from++) {
      const read = [];
      for (let next = from; next <= 6; next = from + read.length) {
        read.push(...log.entries(at(next), at(6), Infinity));
      }
      expect(read).toEqual(entriesOfTerms(terms).slice(from - 1));
    }
  });

  test('it respects the byte limit, but always returns one entry', () => {
    const { log } = logOf(stored);
    expect(log.entries(at(4), at(6), 8)).toEqual(entriesOfTerms(terms).slice(3, 5));
    expect(log.entries(at(4), at(6), 7)).toEqual(entriesOfTerms(terms).slice(3, 4));
    expect(log.entries(at(4), at(6), 0)).toEqual(entriesOfTerms(terms).slice(3, 4));
  });

  test('after a truncation and an append, it returns the new entries and not those on disk', () => {
    const { log } = logOf(stored);
    log.truncateFrom(at(3));
    expect([log.lastIndex, log.lastTerm, log.term(at(3))]).toEqual([2, 1, undefined]);
    log.append(command({ index: 3, term: 7 }));
    expect(log.entries(at(3), at(3), Infinity)).toEqual([command({ index: 3, term: 7 })]);
    expect([log.lastIndex, log.lastTerm]).toEqual([3, 7]);
  });

  test('another log is up to date by the term of its last entry first, then by its length (5.4.1)', () => {
    const { log } = logOf(stored);
    const isUpToDate = (index: number, term: number) => log.isUpToDate({ index: at(index), term: inTerm(term) });
    expect([isUpToDate(1, 6), isUpToDate(6, 5), isUpToDate(7, 5)]).toEqual([true, true, true]);
    expect([isUpToDate(5, 5), isUpToDate(100, 4)]).toEqual([false, false]);
  });
});

test('a snapshot or truncation before the start of the last term leaves no trace of that term', () => {
  const { log } = logOf(0);
  log.truncateFrom(at(3));
  for (let index = 3; index <= 7; index += 1) log.append(command({ index, term: index < 7 ? 1 : 6 }));
  expect([2, 6, 7].map((index) => log.term(at(index)))).toEqual([1, 1, 6]);
  log.reset({ index: at(4), term: inTerm(7) });
  expect([3, 4, 5].map((index) => log.term(at(index)))).toEqual([undefined, 7, undefined]);
});

test('gaps and decreasing terms fail an assertion', () => {
  const { log } = logOf(3);
  expect(() => log.append(command({ index: 8, term: 9 }))).toThrow('without a gap');
  expect(() => log.append(command({ index: 7, term: 4 }))).toThrow('terms never decrease');
  expect(() => log.truncateFrom(at(7))).toThrow('no entry 7');
});

describe('eviction', () => {
  test('drops the oldest entries only above the limit, and then reads them from disk', () => {
    const entries = entriesOfTerms(terms);
    const disk = new MemoryDisk();
    const log = new RaftLog(disk, 400);
    for (const entry of entries) log.append(entry);
    disk.write({
      sequence: 1,
      hardState: undefined,
      install: undefined,
      compactThrough: undefined,
      truncateFrom: undefined,
      entries,
      messagesAfterPersist: [],
    });
    log.evict(at(4));
    expect(() => log.bodyBytes(at(4), at(4))).toThrow('in memory');
    expect(log.bodyBytes(at(5), at(6))).toBe(8);
    expect(log.entries(at(2), at(6), Infinity)).toEqual(entries.slice(1, 4));
    expect(log.term(at(2))).toBe(1);
  });

  test('can empty the cache, after which appends continue', () => {
    const log = new RaftLog(new MemoryDisk(), 700);
    for (const entry of entriesOfTerms(terms)) log.append(entry);
    log.evict(at(6));
    for (const index of [1, 5, 6]) expect(() => log.bodyBytes(at(index), at(index))).toThrow('in memory');
    expect([log.lastIndex, log.lastTerm]).toEqual([6, 5]);
    const next = command({ index: 7, term: 5 });
    log.append(next);
    expect(log.entries(at(7), at(7), Infinity)).toEqual([next]);
  });

  test('tracks the remaining size after large and small evictions', () => {
    // Each takes 4 bytes plus 128 of overhead.
    const log = new RaftLog(new MemoryDisk(), 400);
    const append = (from: number, to: number): void => {
      for (let index = from; index <= to; index += 1) log.append(command({ index, term: 5 }));
    };
    const isLeft = (index: number): boolean => {
      try {
        return log.bodyBytes(at(index), at(index)) > 0;
      } catch {
        return false;
      }
    };
    append(1, 10);
    log.evict(at(1));
    expect([isLeft(1), isLeft(2)]).toEqual([false, true]);
    log.truncateFrom(at(5));
    log.evict(at(2));
    expect(isLeft(2)).toBe(true);
    append(5, 8);
    log.evict(at(7));
    expect([isLeft(7), isLeft(8)]).toEqual([false, true]);
    append(9, 10);
    log.evict(at(8));
    expect(isLeft(8)).toBe(true);
    append(11, 11);
    log.evict(at(8));
    expect([isLeft(8), isLeft(9)]).toEqual([false, true]);
  });

  test('does nothing within the limit, and keeps entries that are not evictable', () => {
    const roomy = new RaftLog(new MemoryDisk(), 1 << 20);
    const tight = new RaftLog(new MemoryDisk(), 0);
    for (const entry of entriesOfTerms(terms)) {
      roomy.append(entry);
      tight.append(entry);
    }
    roomy.evict(at(6));
    tight.evict(at(0));
    expect([roomy.bodyBytes(at(1), at(6)), tight.bodyBytes(at(1), at(6))]).toEqual([24, 24]);
  });

  test('keeps the term before the cache in memory, also after a truncation, compaction or reset', () => {
    // Nothing is written to the stored log, so any read of it fails.
    const log = new RaftLog(new MemoryDisk(), 0);
    for (const entry of entriesOfTerms(terms)) log.append(entry);
    log.evict(at(5));
    expect([log.term(at(5)), log.term(at(6))]).toEqual([2, 5]);
    log.truncateFrom(at(6));
    log.append(command({ index: 6, term: 7 }));
    log.append(command({ index: 7, term: 8 }));
    log.evict(at(6));
    expect([log.term(at(6)), log.term(at(7))]).toEqual([7, 8]);
    log.append(command({ index: 8, term: 9 }));
    log.compact(at(7));
    expect([log.term(at(7)), log.term(at(8))]).toEqual([8, 9]);
    log.reset({ index: at(20), term: inTerm(10) });
    expect([log.term(at(20)), log.term(at(21))]).toEqual([10, undefined]);
  });
});

test('a compacted log still knows the term before its first entry, and nothing below', () => {
  const disk = new MemoryDisk({ entries: entriesOfTerms(terms) });
  disk.compactTo(4);
  const log = new RaftLog(disk, 0);
  expect([log.firstIndex, log.term(at(3)), log.term(at(4)), log.term(at(5))]).toEqual([5, undefined, 2, 2]);
});

test('a fully compacted log continues from its end', () => {
  const disk = new MemoryDisk({ entries: entriesOfTerms(terms) });
  disk.compactTo(6);
  const log = new RaftLog(disk, 0);
  expect([log.lastIndex, log.lastTerm]).toEqual([6, 5]);
  log.append(command({ index: 7, term: 5 }));
  expect(log.lastIndex).toBe(7);
});

test('backtracking finds the last index in range whose term is at most the given one', async () => {
  const ascending = fc.array(fc.nat(3), { minLength: 1, maxLength: 20 }).map((steps) => {
    let term = 1;
    return steps.map((step) => (term += step));
  });
  await fc.assert(
    fc.property(ascending, fc.nat(22), fc.nat(70), fc.nat(20), fc.nat(20), (logTerms, high, term, low, stored) => {
      const entries = entriesOfTerms(logTerms);
      const log = new RaftLog(new MemoryDisk({ entries: entries.slice(0, stored) }), 0);
      for (const entry of entries.slice(stored)) log.append(entry);
      const floor = Math.min(low, logTerms.length);
      let expected = Math.max(floor, Math.min(high, logTerms.length));
      while (expected > floor && (logTerms[expected - 1] as number) > term) expected--;
      expect(log.lastIndexUpToTerm(at(high), inTerm(term), at(floor))).toBe(expected);
    }),
  );
});
