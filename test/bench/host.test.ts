/** A run on a bad host is noticed, and is not published. The measurements are given, so nothing here is timed. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { faultsOf } from '../../bench/lib/host-faults.js';
import { resultFile, resultsDirectory } from '../../bench/lib/published.js';
import { Series } from '../../bench/lib/series.js';
import { withFigures } from '../../bench/manual/pages.js';

const idle = { taskMicros: 200, cpuShare: 0.99, roundTripMicros: 40, fsyncMicros: 200 };
const good = { before: idle, after: idle, stolenShare: 0, foreignShare: 0.01 };
const endingWith = (changes: object) => ({ ...good, after: { ...idle, ...changes } });
const evenly = (changes: object) => ({ ...endingWith(changes), before: { ...idle, ...changes } });
const drifted = endingWith({ taskMicros: 300 });

test('the usual variation of an idle machine passes', () => {
  expect(faultsOf(endingWith({ taskMicros: 215, roundTripMicros: 60, fsyncMicros: 130 }))).toEqual([]);
});

test.each([
  [drifted, ['the CPU task took 200 µs at the start and 300 µs at the end']],
  [endingWith({ taskMicros: 150 }), ['the CPU task took 200 µs at the start and 150 µs at the end']],
  [endingWith({ roundTripMicros: 170 }), ['a loopback round trip took 40 µs at the start and 170 µs at the end']],
  [endingWith({ fsyncMicros: 2000 }), ['an fsync took 200 µs at the start and 2,000 µs at the end']],
  [
    evenly({ cpuShare: 0.6 }),
    ['start', 'end'].map((when) => `the CPU task got only 60% of the cores' time at the ${when}`),
  ],
  [
    evenly({ roundTripMicros: 900 }),
    ['start', 'end'].map((when) => `a loopback round trip took 900 µs at the ${when}`),
  ],
  [{ ...good, stolenShare: 0.2 }, ["other guests took 20% of the cores' time"]],
  [{ ...good, foreignShare: 0.3 }, ["other processes took 30% of the cores' time"]],
])('a bad host is named: %#', (host, faults) => {
  expect(faultsOf(host)).toEqual(faults);
});

test('a run on a bad host does not replace a result of the manual, but is saved anywhere else', () => {
  const saved = join(resultsDirectory, 'cold.json');
  expect(resultFile(saved, good)).toBe(saved);
  expect(resultFile(saved, drifted)).toBe(join(resultsDirectory, 'cold.bad-host.json'));
  expect(resultFile('mine.json', drifted)).toBe('mine.json');
});

test('the manual refuses a run on a bad host', () => {
  expect(() => String(withFigures('', { split: { host: drifted } }))).toThrow(
    'bench/results/split.json failed its host check: the CPU task took 200 µs',
  );
});

describe('a series', () => {
  const conditions = { build: 'one' };
  let directory: string;
  let attempted: string[];

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'flotilla-series-'));
    vi.spyOn(console, 'log').mockReturnValue();
  });
  afterEach(() => {
    rmSync(directory, { recursive: true });
    vi.restoreAllMocks();
  });

  /** Each attempt meets the next of `hosts`, and fails if that is undefined. */
  async function run(hosts: (object | undefined)[], resume = false) {
    attempted = [];
    const series = new Series(directory, conditions, { resume });
    const missing: unknown = await series.complete(['one', 'two'], 2, (name: string, file: string) => {
      const host = hosts[attempted.push(name) - 1];
      if (host !== undefined) writeFileSync(file, JSON.stringify({ host, attempt: attempted.length }));
    });
    return { series, missing };
  }

  const saved = (name: string) => JSON.parse(readFileSync(join(directory, `${name}.json`), 'utf8')) as { run: string };

  test('repeats a benchmark that drifted or failed, and saves all with one id', async () => {
    const { series, missing } = await run([drifted, good, undefined, good]);
    expect([missing, attempted]).toEqual([[], ['one', 'one', 'two', 'two']]);
    series.publish();
    expect(saved('one')).toEqual({ run: expect.any(String) as string, host: good, attempt: 2 });
    expect(saved('two')).toEqual({ run: saved('one').run, host: good, attempt: 4 });
  });

  test('refuses a steady host that differs from the first, also after it was resumed', async () => {
    const slower = evenly({ taskMicros: 300 });
    expect((await run([good, slower, slower, good])).missing).toEqual(['two']);
    expect(readdirSync(directory)).toEqual(['attempts']);
    expect((await run([slower, good], true)).missing).toEqual([]);
    expect(attempted).toEqual(['two', 'two']);
  });

  test('starts from the beginning unless it is resumed', async () => {
    await run([good, good]);
    await run([good, good]);
    expect(attempted).toEqual(['one', 'two']);
  });

  test('resumes only under the same conditions', async () => {
    expect(() => new Series(directory, conditions, { resume: true })).toThrow('holds no run to resume');
    await run([good]);
    expect(() => new Series(directory, { build: 'other' }, { resume: true })).toThrow('the build has changed');
  });
});
