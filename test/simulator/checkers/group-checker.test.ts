import { expect, test } from 'vitest';
import { GroupChecker, type GroupPut, type GroupRead } from '../../tools/simulator/checkers/group-checker.ts';

const old = { value: 'old', revision: 1, hasTtl: false };
const fresh = { value: 'new', revision: 2, hasTtl: false };

/** Both keys are old, and a transaction that deletes `b` and writes `a` has been sent. */
function sent(put: Partial<GroupPut> = {}): GroupChecker {
  const checker = new GroupChecker(['a', 'b']);
  checker.sent(new Map(checker.keys.map((key) => [key, { value: 'old', lifetime: 'permanent', revision: 1 }])));
  checker.committed();
  checker.sent(
    new Map<string, GroupPut | undefined>([
      ['a', { value: 'new', lifetime: 'permanent', revision: 2, ...put }],
      ['b', undefined],
    ]),
  );
  return checker;
}

function committed(put: Partial<GroupPut> = {}): GroupChecker {
  const checker = sent(put);
  checker.committed();
  return checker;
}

function accepts(checker: GroupChecker, found: object, read: Partial<GroupRead> = {}): boolean {
  try {
    checker.beginRead()({ isAtomic: false, latestAt: 0, found: new Map(Object.entries(found)), ...read });
    return true;
  } catch {
    return false;
  }
}

test('only a scan may see part of a transaction in flight', () => {
  expect(accepts(sent(), { a: fresh, b: old })).toBe(true);
  expect(accepts(sent(), { a: fresh, b: old }, { isAtomic: true })).toBe(false);
  expect(accepts(sent(), { a: old, b: old }, { isAtomic: true })).toBe(true);
});

test('a scan sees all of an acknowledged transaction, with its revisions', () => {
  expect(accepts(committed(), { a: fresh })).toBe(true);
  expect(accepts(committed(), { a: fresh, b: old })).toBe(false);
  expect(accepts(committed(), { a: { ...fresh, revision: 3 } })).toBe(false);
  expect(accepts(committed(), {}, { latestAt: 1e9 })).toBe(false);
});

test('a transaction that was not applied is never seen', () => {
  const checker = sent();
  checker.notApplied();
  expect(accepts(checker, { a: fresh, b: old })).toBe(false);
});

test('a key keeps its TTL and does not expire early', () => {
  const checker = committed({ lifetime: 'ttl', expiresAfter: 100 });
  expect([accepts(checker, { a: fresh }), accepts(checker, { a: { ...fresh, hasTtl: true } })]).toEqual([false, true]);
  expect([accepts(checker, {}, { latestAt: 99 }), accepts(checker, {}, { latestAt: 100 })]).toEqual([false, true]);
});

test('a leased key lives as long as its lease, and no longer than a revocation', () => {
  const checker = committed({ lifetime: 'lease' });
  checker.leaseEndsAfter = 100;
  expect([accepts(checker, {}, { latestAt: 99 }), accepts(checker, { a: fresh }, { latestAt: 200 })]).toEqual([
    false,
    true,
  ]);
  checker.isRevoked = true;
  expect(accepts(checker, { a: fresh }, { latestAt: 200 })).toBe(false);
});
