import { expect, test } from 'vitest';
import { warmUp } from '../../bench/lib/warm-up.js';

/** A store whose rate depends on how many calls it has served. */
function storeWith(rateAfter: (calls: number) => number) {
  let served = 0;
  return (seconds: number) => {
    const calls = Math.ceil(rateAfter(served) * seconds);
    served += calls;
    return Promise.resolve({ calls, seconds });
  };
}

async function warmUpAlone(store: ReturnType<typeof storeWith>, limits?: { secondsMax: number }) {
  const [total] = (await warmUp([store], limits)) as [{ calls: number; isSteady: boolean }];
  return total;
}

test('a slow host warms up for longer, with as many calls', async () => {
  const fast = await warmUpAlone(storeWith(() => 8000));
  const slow = await warmUpAlone(storeWith(() => 800));
  expect(fast).toEqual({ calls: 20_000, seconds: 2.5, isSteady: true });
  expect(slow).toEqual({ calls: 20_000, seconds: 25, isSteady: true });
});

test('it goes on while the rate rises', async () => {
  const { calls, isSteady } = await warmUpAlone(storeWith((served) => Math.min(4000 + served / 5, 16_000)));
  expect(isSteady).toBe(true);
  expect(calls).toBeGreaterThan(60_000);
});

test('one step with many calls does not show a steady rate', async () => {
  expect(await warmUpAlone(storeWith(() => 100_000))).toMatchObject({ seconds: 2.25, isSteady: true });
});

test('it reports that the time limit ended it', async () => {
  const starved = storeWith(() => 200);
  expect(await warmUpAlone(starved, { secondsMax: 10 })).toEqual({ calls: 2000, seconds: 10, isSteady: false });
  expect(await warmUpAlone(starved, { secondsMax: 0 })).toEqual({ calls: 0, seconds: 0, isSteady: false });
});

test('the sides alternate until the slowest is steady, so that none idles before its turns', async () => {
  let order = '';
  const sides = Object.entries({ a: 8000, b: 4000 }).map(([name, rate]) => {
    const store = storeWith(() => rate);
    return (seconds: number) => {
      order += name;
      return store(seconds);
    };
  });
  expect(await warmUp(sides)).toEqual([
    { calls: 40_000, seconds: 5, isSteady: true },
    { calls: 20_000, seconds: 5, isSteady: true },
  ]);
  expect(order).toBe('abba'.repeat(10));
});
