import { expect, test } from 'vitest';
import { ReclaimSchedule } from '../../src/storage/reclaim-schedule.ts';
import { Shrinkage } from '../../src/storage/state/shrinkage.ts';
import { VirtualClock } from '../cluster/virtual-clock.ts';
import { p1, p2 } from './building.ts';

/** Each round has three steps of 100 ms. */
function scheduled() {
  const clock = new VirtualClock();
  const steps: string[] = [];
  const schedule = new ReclaimSchedule({
    async *steps(scope) {
      for (let step = 0; step < 3; step += 1) {
        steps.push(`${[...scope].join()} at ${clock.monotonicMs() - startedAt}`);
        await new Promise<void>((resolve) => clock.after(100, resolve));
        yield 'worked';
      }
    },
    config: { spaceCheckMs: 10_000 },
    after: (delayMs, callback) => clock.after(delayMs, callback),
    nowMs: () => clock.monotonicMs(),
    onFailure: (error) => expect.unreachable(String(error)),
  });
  const startedAt = clock.monotonicMs();
  return { clock, steps, schedule };
}

test('requests share a round once they have ceased, and each step is followed by a rest', async () => {
  const { clock, steps, schedule } = scheduled();
  schedule.request(p1);
  await clock.advance(1000);
  schedule.request(p2);
  await clock.advance(60_000);
  expect(steps).toEqual(['1,2 at 4000', '1,2 at 4200', '1,2 at 4400']);
  expect(clock.pendingTimers()).toBe(0);
});

test('requests that never cease do not prevent a round', async () => {
  const { clock, steps, schedule } = scheduled();
  for (let second = 0; second < 30; second += 1) {
    schedule.request(p1);
    await clock.advance(1000);
  }
  expect(steps).toHaveLength(3);
});

test('a stop waits only for the running step', async () => {
  const { clock, steps, schedule } = scheduled();
  schedule.request(p1);
  await clock.advance(2000);
  expect((await clock.until(schedule.stop(), 1000)).tookMs).toBe(100);
  expect(steps).toHaveLength(1);
});

test('a partition asks for a round when it shrinks, and not while its size only wavers', () => {
  const shrinkage = new Shrinkage({ keys: 0, bytes: 100e6 });
  const megabytes = [96, 101, 97, 100, 96, 50, 49, 50];
  expect(megabytes.filter((size) => shrinkage.hasShrunk({ keys: 0, bytes: size * 1e6 }))).toEqual([50]);
});
