/** The figures of the README and the benchmark page are those of the saved results. */
import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { byLayout } from '../../bench/manual/comparisons.js';
import { headline } from '../../bench/manual/families.js';
import { generatedPart, pageFiles, readResults, withFigures } from '../../bench/manual/pages.js';

interface Run {
  command: string;
  machine: { node: string };
}

const results = readResults() as Record<string, Run>;
const pages = pageFiles.map((file) => readFileSync(file, 'utf8'));

test('the pages show the saved results; if not, run `npm run docs`', () => {
  for (const page of pages) expect(page).toBe(withFigures(page, results));
});

test('no figure or version is missing', () => {
  for (const [part] of pages.flatMap((page) => [...page.matchAll(generatedPart)]))
    expect(part).not.toMatch(/undefined|NaN/);
});

test('every saved result is shown, and no table of figures is written by hand', () => {
  const shown = pages.flatMap((page) => [...page.matchAll(generatedPart)].map(([, name]) => name));
  expect(shown.toSorted()).toEqual(['headline', ...Object.keys(results)].toSorted());
  const tracked = readFileSync(new URL('../../bench/results/.gitignore', import.meta.url), 'utf8');
  const saved = readdirSync(new URL('../../bench/results', import.meta.url)).filter(
    (file) => file.endsWith('.json') && tracked.includes(`!${file}`),
  );
  expect(saved.toSorted()).toEqual(
    Object.keys(results)
      .map((name) => `${name}.json`)
      .toSorted(),
  );
  for (const page of pages) expect(page.replaceAll(generatedPart, '')).not.toContain('--:|');
});

test.each(Object.keys(results))('the figures of %s come from its default method, on Node.js 24 or later', (name) => {
  expect(results[name]?.command).toBe(`npm run bench -- ${name}`);
  expect(results[name]?.machine.node).toMatch(/^v2[4-9]\./);
});

describe('a comparison', () => {
  const own = (perSecond: number) => ({ perSecond, ratio: perSecond / 1000, p99Ms: 2.25 });
  const row = (name: string, auto: number, spread: number) => ({
    row: name,
    title: name,
    callers: 8,
    byTarget: { auto: own(auto), together: own(1000), spread: own(spread), etcd3: { perSecond: 1000, p99Ms: 120.4 } },
  });

  test('shows rates, ratios and their geometric mean', () => {
    expect(
      byLayout({ medians: [row('get', 16_000, 500), row('set', 250, 500)] })
        .split('\n')
        .slice(2),
    ).toEqual([
      '| Get | 8 | 1,000 | 16,000 (16.0) | 1,000 (1.00) | 500 (0.50) | 2.3 / 120 |',
      '| Set | 8 | 1,000 | 250 (0.25) | 1,000 (1.00) | 500 (0.50) | 2.3 / 120 |',
      '| Geometric mean of the ratios |  |  | **2.00** | **1.00** | **0.50** |  |',
    ]);
  });

  test('leaves the counts out of the mean', () => {
    const shown = byLayout({ medians: [row('uncounted', 1, 1), row('count', 16_000, 500), row('set', 250, 500)] });
    expect(shown).toContain('| Geometric mean, without the counts |  |  | **0.25** |');
  });

  test('in the README has its mean beside its worst row, also if the mean omits that', () => {
    const medians = [row('uncounted', 20, 2000), row('near', 4000, 9000), row('far', 1000, 10)];
    const lines = headline({ ...results, fleet: { ...results.fleet, medians } }).split('\n');
    const [one, twelve] = lines.slice(2).map((line) => line.split(' | '));
    expect([one[3], one.at(-1)]).toEqual(['2.00', 'Uncounted: 0.02 |']);
    expect([twelve[3], twelve.at(-1)]).toEqual(['0.30', 'Far: 0.01 |']);
  });
});

test.each([
  ['another run', { run: 'other' }],
  ['a run of its own', { run: undefined }],
  ['another machine', { machine: { ...results.neighbours?.machine, cores: 64 } }],
])('the README refuses a result of %s', (_, changes) => {
  expect(() => headline({ ...results, neighbours: { ...results.neighbours, ...changes } })).toThrow(
    'bench/results/neighbours.json does not belong',
  );
});
