import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { systemClock } from '../../../src/server/node/clock.ts';
import { LoopLag } from '../../../src/cluster/scheduler/loop-lag.ts';

let lag: LoopLag;
let at: number;

beforeEach(() => {
  vi.useFakeTimers();
  at = 0;
  lag = new LoopLag({ ...systemClock, monotonicMs: () => at });
});
afterEach(() => {
  lag.close();
  vi.useRealTimers();
});

test('a punctual loop has no lag', () => {
  for (let look = 0; look < 8; look += 1) nextLook(0);
  expect(lag.lastingMs).toBe(0);
});

test('one long turn is not overload, but a second of them is', () => {
  for (let look = 0; look < 3; look += 1) {
    nextLook(700);
    expect(lag.lastingMs).toBe(0);
  }
  nextLook(400);
  expect(lag.lastingMs).toBe(400);
});

test('one punctual turn ends the overload', () => {
  for (let look = 0; look < 4; look += 1) nextLook(400);
  nextLook(0);
  expect(lag.lastingMs).toBe(0);
});

/** Makes the next sample `lateMs` late. */
function nextLook(lateMs: number): void {
  at += 250 + lateMs;
  vi.advanceTimersByTime(250);
}
