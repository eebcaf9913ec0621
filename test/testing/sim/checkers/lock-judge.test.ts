import { expect, test } from 'vitest';
import { LockJudge } from '../../../../src/testing/sim/checkers/lock-judge.ts';

/** Lease a was granted token 5, and raised the counter to 1 with a request from time 10 to 11. */
function afterOneHolder(): LockJudge {
  const judge = new LockJudge();
  judge.granted({ lease: 'a', token: 5, sentAt: 0, receivedAt: 1 });
  judge.counted({ token: 5, count: 1, sentAt: 10, receivedAt: 11 });
  return judge;
}

const waiter = { lease: 'b', token: 6, sentAt: 2, receivedAt: 20 };

test('accepts a hand-off, and a grant that arrives after its lease has ended', () => {
  const judge = afterOneHolder();
  judge.leaseEnded('b', 15);
  judge.granted(waiter);
  judge.counterRead(1, 21);
  expect(judge.grants).toBe(2);
});

test.each<[string, (judge: LockJudge) => void]>([
  ['both granted token 5', (judge) => judge.granted({ ...waiter, token: 5 })],
  ['token 5 held the lock after token 6', (judge) => judge.granted({ ...waiter, receivedAt: 9 })],
  ['token 4 held the lock after token 5', (judge) => judge.granted({ ...waiter, token: 4 })],
  ['raised to 1 twice', (judge) => judge.counted({ token: 6, count: 1, sentAt: 21, receivedAt: 22 })],
  ['fell from 1 to 0', (judge) => judge.counterRead(0, 12)],
])('reports: %s', (message, observe) => {
  expect(() => observe(afterOneHolder())).toThrow(message);
});

test.each([
  [1, 'after it had ended'],
  [9, 'ended while it waited'],
])('reports a grant to a lease that had ended at time %i', (endedAt, message) => {
  const judge = afterOneHolder();
  judge.leaseEnded('b', endedAt);
  expect(() => judge.granted(waiter)).toThrow(message);
});
