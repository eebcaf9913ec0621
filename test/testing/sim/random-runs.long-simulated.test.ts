/** Simulations that follow the seed of the test run. */
import { expect, test } from 'vitest';
import { simulate } from '../../../src/testing/sim/simulation.ts';
import { seededRandom } from '../../seed.ts';

test.each(['--splits', '--no-splits'])('no invariant is violated with %s', async (flag) => {
  const seed = seededRandom(flag).whole(1, 2 ** 32);
  const { violation } = await simulate({ seed, swarm: { splits: flag === '--splits' } });
  expect(violation, `replay: npx flotilla sim --seed ${seed} ${flag}`).toBeUndefined();
});
