/** Which long tests a CI run chooses, and which programs it installs for them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { neededTools, toolPatterns } from '../../config/test/ci/needs.ts';
import { budgetSeconds, rotationSecondsMin, select } from '../../config/test/ci/select.ts';
import { readSuite } from '../../config/test/ci/suite.ts';
import { withSlashes } from '../system.ts';

const root = join(import.meta.dirname, '../..');
const suite = readSuite(root);
const secondsOf = (files: Iterable<string>) => [...files].reduce((sum, file) => sum + suite.seconds.get(file)!, 0);
const outsideCore = (files: Iterable<string>) => [...files].filter((file) => !suite.core.has(file));

/** The first leaves the rotation the whole budget, and the second as little as possible. */
const changes = [
  { name: 'nothing', paths: [] },
  { name: 'every long test', paths: [...suite.seconds.keys()] },
];

test('every file of the core exists, and every run has it', () => {
  for (const { paths } of changes) {
    expect([...select(suite, { paths, turn: 1 }).keys()]).toEqual(expect.arrayContaining([...suite.core.keys()]));
  }
});

describe.each(changes)('if $name has changed', ({ paths }) => {
  const turns = Math.ceil(secondsOf(outsideCore(suite.seconds.keys())) / rotationSecondsMin);
  const runsFrom = (first: number) =>
    Array.from({ length: turns }, (_, at) => [...select(suite, { paths, turn: first + at }).keys()]);

  test.each([0, 4321])('every long test is in the core or in one round of the rotation, from turn %i', (first) => {
    const longTests = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.test.ts') && path.includes('.long'))
      .map((path) => `test/${withSlashes(path)}`);
    expect(new Set(runsFrom(first).flat())).toEqual(new Set(longTests));
  });

  test('a run exceeds the budget by at most one file', () => {
    for (const files of runsFrom(0).map(outsideCore)) {
      const slowest = Math.max(...files.map((file) => secondsOf([file])));
      expect(secondsOf(files) - slowest).toBeLessThanOrEqual(budgetSeconds);
    }
  });
});

describe('a change', () => {
  const names = ['cli/a', 'cli/env/b', 'process/cli/c', 'process/manual/d', 'simulator/e', 'storage/f'];
  const small = { seconds: new Map(names.map((name) => [`test/${name}.long.test.ts`, 1])), core: new Map() };

  test.each([
    ['test/cli/a.long.test.ts', ['cli/a']],
    ['test/cli/short.test.ts', []],
    ['src/cli/env/run.ts', ['cli/env/b', 'process/cli/c']],
    ['src/storage/wal/segment.ts', ['storage/f']],
    ['test/storage/support.ts', ['storage/f']],
    ['test/tools/simulator/world/disk.ts', ['simulator/e']],
    ['docs/guides/client.md', ['process/manual/d']],
    ['LICENSE', []],
  ])('of %s selects %j', (path, expected) => {
    const related = [...select(small, { paths: [path], turn: 0 })].filter(([, reason]) => reason !== 'rotation');
    const reason = path.endsWith('.test.ts') ? 'changed' : `tests the folder of ${path}`;
    expect(related).toEqual(expected.map((name) => [`test/${name}.long.test.ts`, reason]));
  });

  test('spends the budget on its own tests before the quicker ones of its folders', () => {
    const [changed, neighbour] = ['test/storage/changed.long.test.ts', 'test/storage/neighbour.long.test.ts'];
    const seconds = new Map(Object.entries({ [changed]: budgetSeconds / 2, [neighbour]: budgetSeconds / 3 }));
    const chosen = select({ seconds, core: new Map() }, { paths: ['src/storage/keys.ts', changed], turn: 1 });
    expect(Object.fromEntries(chosen)).toEqual({ [changed]: 'changed', [neighbour]: 'rotation' });
  });
});

test.each([
  ['storage/power-cut', []],
  ['process/console/cluster', ['chromium']],
  ['process/manual/nginx', ['chromium', 'nginx']],
  ['process/client/runtimes', ['bun', 'deno']],
  ['deploy/chart', ['kubernetes']],
  ['process/recovery/archive', ['s3']],
])('%s needs %j', (name, tools) => {
  expect(neededTools(root, [`test/${name}.long.test.ts`])).toEqual(tools);
});

test('some long test needs each program, and CI knows how to install it', () => {
  const tools = Object.keys(toolPatterns);
  expect(neededTools(root, [...suite.seconds.keys()])).toEqual(tools);
  const installer = readFileSync(join(root, '.ci/tools'), 'utf8');
  expect(tools.filter((tool) => !installer.includes(`  ${tool}) `) && !installer.includes(`  ${tool})\n`))).toEqual([]);
});
