/**
 * Runs the simulator's worker threads on fixed seeds and seeded bugs. `npm run sim` runs many more seeds. A
 * campaign limits the real time of each run, so this file cannot be `long-simulated`.
 */
import { expect, test } from 'vitest';
import { runTool } from '../cli/program.ts';

test('no invariant is violated by a few seeds', async () => {
  // One worker takes a second seed. Without the flag, seed 14 would split partitions.
  const { code, stdout, stderr } = await runTool([
    'sim',
    '--from',
    '13',
    '--seeds',
    '3',
    '--workers',
    '2',
    '--no-splits',
  ]);
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/^[23] runs /m);
  expect(stdout).toContain(' 0 partitions split');
});

/** The bugs that are caught soonest, and two without a story, each with its seed. `npm run mutants` covers them all. */
test.each([
  ['own-append-counted-early', '13'],
  ['vote-erased-on-step-down', '13'],
  ['read-past-lock', '240'],
  ['split-misses-attachments', '161'],
  ['increment-not-kept', '23'],
  ['sweep-by-version', '24'],
])('a seeded bug is caught: %s', async (bug, seed) => {
  const { code, stdout, stderr } = await runTool(['mutants', '--only', bug, '--from', seed, '--workers', '1']);
  expect(stdout + stderr).toContain('1 of 1 caught');
  expect(code).toBe(0);
});

test.each([
  ['does not apply', { find: 'noSuchCall()', replace: '' }, 'expected `noSuchCall()` once in core/raft/election'],
  ['does not parse', { replace: '{{' }, 'the patched modules do not load: SyntaxError'],
  ['crashes', { replace: 'noSuchCall(); $&' }, 'seed 13 crashed with ReferenceError'],
])('a patch that %s is reported as broken, not as caught', async (_, edit, reason) => {
  // Seed 13 is the first that passes the seed filter of this bug.
  const bug = 'vote-before-durable';
  const breaksPatch = `
    import { raftMutants } from '${new URL('../tools/simulator/mutants/raft.ts', import.meta.url).href}';
    Object.assign(raftMutants['${bug}'].edits[0], ${JSON.stringify(edit)});`;
  const environment = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(breaksPatch)}` };

  const all = await runTool(['mutants', '--only', bug, '--from', '13', '--workers', '1'], { environment });
  expect(all.stdout).toContain(`BROKEN  ${bug.padEnd(34)} ${reason}`);
  expect(all.stdout).toContain('0 of 1 caught');
  expect(all.code).toBe(1);

  const one = await runTool(['sim', '--seed', '13', '--bug', bug], { environment });
  expect(one.stderr).toContain(`flotilla: the patch of ${bug} is broken: ${reason}`);
  expect(one.stdout).not.toContain('VIOLATION');
  expect(one.code).toBe(70);
});
