/**
 * With corrupt files, reads return exactly the acknowledged data or report corruption, never a wrong, old or missing
 * value. LevelDB itself opens most of these files without an error.
 */
import fs from 'node:fs';
import path from 'node:path';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { blockBytes, framesOf } from '../../src/storage/wal/frames.ts';
import { parseSegmentName } from '../../src/storage/wal/segment.ts';
import { present } from './building.ts';
import { judge, smallDatabase, type Files } from './directories.ts';

let files: Files;
beforeAll(async () => {
  files = await smallDatabase();
});

function nameOf(ending: RegExp): string {
  const names = [...files.keys()].filter((name) => ending.test(name) && present(files.get(name)).length > 0);
  expect(names).toHaveLength(1);
  return present(names[0]);
}

function withFile(name: string, content: Buffer | undefined): Files {
  const changed = new Map(files);
  if (content === undefined) changed.delete(name);
  else changed.set(name, content);
  return changed;
}

function flipped(name: string, position: number): Files {
  const content = Buffer.from(present(files.get(name)));
  content[position] = present(content[position]) ^ (1 << (position % 8));
  return withFile(name, content);
}

/** Positions from 0 in steps, up to the end of a file. */
function positions(name: string, step: number): number[] {
  return Array.from({ length: Math.ceil(present(files.get(name)).length / step) }, (_, count) => count * step);
}

/** The log segments that hold batches, one for each start. */
function segments(): string[] {
  const names = [...files.keys()].filter((name) => name.endsWith('.wal')).toSorted();
  expect(names).toHaveLength(2);
  return names;
}

/** Every eleventh byte of the segment's batches, and one byte after each batch. */
function placesIn(name: string): { readonly batches: number[]; readonly gaps: number[] } {
  const content = present(files.get(name));
  const { salt } = present(parseSegmentName(path.basename(name)));
  const [batches, gaps]: [number[], number[]] = [[], []];
  let begin = 0;
  for (const { to, end } of framesOf(content, salt)) {
    for (let at = begin; at < to; at += 11) batches.push(at);
    if (end > to) gaps.push(end - 1);
    begin = end;
  }
  return { batches, gaps };
}

/** Checks many directories, several at a time, because each mostly waits for LevelDB's threads. */
async function judgeEach(positions: readonly number[], damaged: (position: number) => Files): Promise<string[]> {
  const verdicts: string[] = [];
  for (let first = 0; first < positions.length; first += judgedAtOnce) {
    const some = positions.slice(first, first + judgedAtOnce);
    verdicts.push(...(await Promise.all(some.map((position) => judge(damaged(position))))));
  }
  return verdicts;
}

const judgedAtOnce = 4;

test('an intact directory has everything that was acknowledged', async () => {
  expect(await judge(files)).toBe('right');
});

describe('a flipped bit', () => {
  test.each([
    ["the state's table file", /^state.*\.ldb$/, 5],
    ["the state's manifest", /^state.*MANIFEST-\d+$/, 1],
  ])('in %s is found wherever it is', async (_what, ending, step) => {
    const name = nameOf(ending);
    const flips = positions(name, step);
    const verdicts = await judgeEach(flips, (position) => flipped(name, position));
    expect(verdicts.length).toBeGreaterThan(50);
    expect(flips.filter((_, at) => /^(right|older state)$/.test(verdicts[at] ?? ''))).toEqual([]);
  });

  test("is found anywhere in a log batch, and is harmless after the batch's end", async () => {
    for (const name of segments()) {
      const { batches, gaps } = placesIn(name);
      const found = await judgeEach(batches, (position) => flipped(name, position));
      expect(found.length).toBeGreaterThan(50);
      expect(batches.filter((_, at) => /^(right|older state)$/.test(found[at] ?? ''))).toEqual([]);
      expect(new Set(await judgeEach(gaps, (position) => flipped(name, position)))).toEqual(new Set(['right']));
    }
  });

  test("in the state's log file leaves an older state, which the Raft log brings up to date", async () => {
    const name = nameOf(/^state.*\.log$/);
    const verdicts = await judgeEach(positions(name, 7), (position) => flipped(name, position));
    expect([...new Set(verdicts)]).toEqual(['older state']);
  });

  test('in the high-water mark raises no false alarm', async () => {
    const verdicts = await judgeEach(positions('HIGHWATER', 31), (position) => flipped('HIGHWATER', position));
    expect([...new Set(verdicts)]).toEqual(['right']);
  });
});

describe('a bad sector', () => {
  /** The outcome when reads of the matching files fail with EIO. */
  async function judgeUnreadable(ending: RegExp): Promise<string> {
    const open = fs.promises.open.bind(fs.promises);
    const opening = vi.spyOn(fs.promises, 'open').mockImplementation(async (file, ...how) => {
      const handle = await open(file, ...how);
      const failure = Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' });
      if (ending.test(String(file))) vi.spyOn(handle, 'read').mockRejectedValue(failure);
      return handle;
    });
    try {
      return await judge(files);
    } finally {
      opening.mockRestore();
    }
  }

  test('in the log or in a state table is reported as corruption', async () => {
    expect(await judgeUnreadable(/\.wal$/)).toMatch(/\.wal can't be read: EIO/);
    expect(await judgeUnreadable(/\.ldb$/)).toMatch(/^table file \d+\.ldb can't be read: EIO/);
  });
});

describe('the log', () => {
  test('with consecutive batches lost reports the gap', async () => {
    for (const name of segments()) {
      const damaged = Buffer.from(present(files.get(name)));
      damaged.fill(0xff, 5 * blockBytes, 7 * blockBytes);
      expect(await judge(withFile(name, damaged))).toMatch(
        /: batch \d+ of the log is missing or corrupt, but batch \d+ is present$/,
      );
    }
  });

  test('truncated anywhere before the mark reports the loss', async () => {
    const name = present(segments().at(-1));
    const cuts = placesIn(name).batches.filter((_, at) => at % 9 === 0);
    const verdicts = await judgeEach(cuts, (length) => withFile(name, present(files.get(name)).subarray(0, length)));
    expect(verdicts.length).toBeGreaterThan(10);
    for (const verdict of verdicts) expect(verdict).toMatch(/^log batches end at \d+, but 36 was acknowledged$/);
  });

  test('without one of its segments reports the loss', async () => {
    for (const name of segments()) {
      expect(await judge(withFile(name, undefined))).toMatch(/was acknowledged|segment 1 of the log is missing/);
    }
  });
});

describe('files', () => {
  test('a directory without a high-water mark is accepted', async () => {
    expect(await judge(withFile('HIGHWATER', undefined))).toBe('right');
    expect(await judge(withFile('HIGHWATER', Buffer.from('FHW1 torn')))).toBe('right');
  });

  test('a missing database is not replaced by an empty one', async () => {
    const mark = new Map([...files].filter(([name]) => name === 'HIGHWATER'));
    expect(await judge(mark)).toMatch(/no longer contains a write-ahead log/);
    expect(await judge(new Map([...files].filter(([name]) => !name.startsWith('state'))))).toMatch(
      /held a database and holds none now/,
    );
    expect(await judge(withFile('state/CURRENT', undefined))).toMatch(/held a database and holds none now/);
  });

  test('a truncated or missing table is reported', async () => {
    const name = nameOf(/^state.*\.ldb$/);
    const content = present(files.get(name));
    expect(await judge(withFile(name, content.subarray(0, 100)))).toMatch(/has 100 of \d+ bytes/);
    expect(await judge(withFile(name, undefined))).toMatch(/is missing/);
  });
});
