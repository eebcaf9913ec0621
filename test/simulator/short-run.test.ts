/**
 * A short simulation for the everyday suite. The `long-simulated` files beside this one have the long runs and the
 * regression seeds.
 */
import { expect, test } from 'vitest';
import { runTool } from '../cli/program.ts';

/**
 * The seed selects a small cluster and many kinds of fault. The run keeps its default length, because one shorter than
 * a simulated minute does not count (`test/tools/simulator/busy.ts`).
 */
const simulate = (...words: string[]) => runTool(['sim', '--from', '243', '--seeds', '1', '--workers', '1', ...words]);

test('a seed violates no invariant', async () => {
  const { code, stdout, stderr } = await simulate();
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toContain('\n1 runs (and 0 with too little activity to count)');
});

test('the same seed catches a seeded bug', async () => {
  const { code, stdout } = await simulate('--bug', 'vote-before-durable');
  expect(code).toBe(1);
  expect(stdout).toContain('VIOLATION');
});
