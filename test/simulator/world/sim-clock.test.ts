import { expect, test } from 'vitest';
import { SimScheduler } from '../../tools/simulator/world/scheduler.ts';
import { SimClock } from '../../tools/simulator/world/sim-clock.ts';

test('time passes during a delay that is too short for floating point', async () => {
  const scheduler = new SimScheduler();
  const clock = new SimClock(scheduler, { rate: 1, wallOffsetMs: 0 }, (event) => event());
  await scheduler.runUntil(100_000);
  let firedAt = 0;
  clock.after(1e-12, () => (firedAt = clock.monotonicMs()));
  await scheduler.runUntil(100_001);
  expect(firedAt).toBeGreaterThan(100_000);
});
