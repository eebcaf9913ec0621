/** A transfer that keeps failing is reported, without flooding the log. */
import { expect, test, vi } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import { TransferFailures } from '../../../src/cluster/snapshot/transfer-failures.ts';
import { n2, p1 } from './snapshot-world.ts';

test('warns once a minute from the third failure on, until the transfer succeeds or stops failing', () => {
  let now = 0;
  const warn = vi.fn();
  const failures = new TransferFailures({ monotonicMs: () => now }, { ...silentLogger, warn });
  const fail = (times: number): void => {
    for (let n = 0; n < times; n += 1, now += 500) failures.ended(p1, n2, { type: 'refused', reason: 'no room' });
  };
  fail(2);
  expect([failures.count, warn.mock.calls.length]).toEqual([0, 0]);
  fail(130);
  expect([failures.count, warn.mock.calls.length]).toEqual([1, 2]);
  expect(failures.describe(p1, n2)).toBe('the snapshot transfer has failed 132 times: no room');
  now += 120_000;
  expect(failures.count).toBe(0);
  fail(1);
  expect(failures.count).toBe(1);
  failures.ended(p1, n2, { type: 'not_needed' });
  expect(failures.describe(p1, n2)).toBeUndefined();
});
