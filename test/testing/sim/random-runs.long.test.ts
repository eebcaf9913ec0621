/** Simulations that follow the seed of the test run. */
import { expect, test } from 'vitest';
import { run } from '../../cli/program.ts';
import { seededRandom } from '../../seed.ts';

test.each(['--splits', '--no-splits'])('no invariant is violated with %s', { timeout: 300_000 }, async (flag) => {
  const firstSeed = seededRandom(flag).whole(1, 2 ** 32);
  const { code, stdout, stderr } = await run(['sim', '--from', String(firstSeed), '--seeds', '2', flag]);
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toContain('no violations found');
});
