/** A short simulation for the everyday suite. `simulation.test.ts` has the long runs and the regression seeds. */
import { expect, test } from 'vitest';
import { run } from '../cli/program.ts';

const simulate = (...words: string[]) =>
  run(['sim', '--from', '1', '--seeds', '6', '--seconds', '15', '--workers', '1', ...words]);

test('a few seeds violate no invariant', async () => {
  const { code, stdout, stderr } = await simulate();
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toContain('6 runs');
});

test('the same seeds catch a seeded bug', async () => {
  expect((await simulate('--bug', 'vote-before-durable')).code).toBe(1);
});
