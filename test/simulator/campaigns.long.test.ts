/**
 * Runs the built simulator's worker threads on fixed seeds and seeded bugs. `npm run sim` runs many more seeds. A
 * campaign limits the real time of each run, so this file cannot be `long-simulated`.
 */
import { expect, test } from 'vitest';
import { run } from '../cli/program.ts';

test('no invariant is violated by a few seeds', async () => {
  // One worker takes a second seed. Without the flag, seed 14 would split partitions.
  const { code, stdout, stderr } = await run(['sim', '--from', '13', '--seeds', '3', '--workers', '2', '--no-splits']);
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/^[23] runs /m);
  expect(stdout).toContain(' 0 partitions split');
});

/** The bugs that are caught soonest, each with a seed that catches it. `npm run mutants` covers them all. */
test.each([
  ['own-append-counted-early', '13'],
  ['vote-erased-on-step-down', '13'],
  ['read-past-lock', '240'],
  ['split-misses-attachments', '161'],
])('a seeded bug is caught: %s', async (bug, seed) => {
  const { code, stdout, stderr } = await run(['mutants', '--only', bug, '--from', seed, '--workers', '1']);
  expect(stdout + stderr).toContain('1 of 1 caught');
  expect(code).toBe(0);
});
