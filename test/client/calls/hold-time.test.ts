import { expect, test } from 'vitest';
import { HoldTime } from '../../../src/client/batching/hold-time.ts';

function holdAfter(...phases: number[][]): number {
  const hold = new HoldTime();
  for (const times of phases)
    for (let request = 0; request < 32; request += 1) hold.add(times[request % times.length]!);
  return hold.ms;
}

test('calls are collected for as long as a saturated node takes, and no longer once it has recovered', () => {
  expect(holdAfter([25, 60, 80, 45])).toBeGreaterThan(80);
  expect(holdAfter([1, 190, 190, 190])).toBe(200);
  expect(holdAfter([25, 60, 80, 45], [2, 3])).toBe(20);
});

test('neither distance nor a stalled partition holds calls back for longer', () => {
  expect(holdAfter([121, 124, 122])).toBe(20);
  expect(holdAfter([2, 2000, 3])).toBe(20);
});
