import { expect, test } from 'vitest';
import { LockChecker } from '../../tools/simulator/checkers/lock-checker.ts';

/** Lease a was granted token 5, and raised the counter to 1 with a request from time 10 to 11. */
function afterOneHolder(): LockChecker {
  const checker = new LockChecker();
  checker.granted({ lease: 'a', token: 5, sentAt: 0, receivedAt: 1 });
  checker.counted({ token: 5, count: 1, sentAt: 10, receivedAt: 11 });
  return checker;
}

const waiter = { lease: 'b', token: 6, sentAt: 2, receivedAt: 20 };

test('accepts a hand-off, and a grant that arrives after its lease has ended', () => {
  const checker = afterOneHolder();
  checker.leaseEnded('b', 15);
  checker.granted(waiter);
  checker.counterRead(1, 21);
  expect(checker.grants).toBe(2);
});

test.each<[string, (checker: LockChecker) => void]>([
  ['both granted token 5', (checker) => checker.granted({ ...waiter, token: 5 })],
  ['token 5 held the lock after token 6', (checker) => checker.granted({ ...waiter, receivedAt: 9 })],
  ['token 4 held the lock after token 5', (checker) => checker.granted({ ...waiter, token: 4 })],
  ['raised to 1 twice', (checker) => checker.counted({ token: 6, count: 1, sentAt: 21, receivedAt: 22 })],
  ['fell from 1 to 0', (checker) => checker.counterRead(0, 12)],
])('reports: %s', (message, observe) => {
  expect(() => observe(afterOneHolder())).toThrow(message);
});

test.each([
  [1, 'after it had ended'],
  [9, 'ended while it waited'],
])('reports a grant to a lease that had ended at time %i', (endedAt, message) => {
  const checker = afterOneHolder();
  checker.leaseEnded('b', endedAt);
  expect(() => checker.granted(waiter)).toThrow(message);
});
