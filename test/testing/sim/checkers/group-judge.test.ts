import { expect, test } from 'vitest';
import { GroupJudge, type GroupPut, type GroupRead } from '../../../../src/testing/sim/checkers/group-judge.ts';

const old = { value: 'old', revision: 1, hasTtl: false };
const fresh = { value: 'new', revision: 2, hasTtl: false };

/** Both keys are old, and a transaction that deletes `b` and writes `a` has been sent. */
function sent(put: Partial<GroupPut> = {}): GroupJudge {
  const judge = new GroupJudge(['a', 'b']);
  judge.sent(new Map(judge.keys.map((key) => [key, { value: 'old', lifetime: 'permanent', revision: 1 }])));
  judge.committed();
  judge.sent(
    new Map<string, GroupPut | undefined>([
      ['a', { value: 'new', lifetime: 'permanent', revision: 2, ...put }],
      ['b', undefined],
    ]),
  );
  return judge;
}

function committed(put: Partial<GroupPut> = {}): GroupJudge {
  const judge = sent(put);
  judge.committed();
  return judge;
}

function accepts(judge: GroupJudge, found: object, read: Partial<GroupRead> = {}): boolean {
  try {
    judge.beginRead()({ isAtomic: false, latestAt: 0, found: new Map(Object.entries(found)), ...read });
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
  const judge = sent();
  judge.notApplied();
  expect(accepts(judge, { a: fresh, b: old })).toBe(false);
});

test('a key keeps its TTL and does not expire early', () => {
  const judge = committed({ lifetime: 'ttl', expiresAfter: 100 });
  expect([accepts(judge, { a: fresh }), accepts(judge, { a: { ...fresh, hasTtl: true } })]).toEqual([false, true]);
  expect([accepts(judge, {}, { latestAt: 99 }), accepts(judge, {}, { latestAt: 100 })]).toEqual([false, true]);
});

test('a leased key lives as long as its lease, and no longer than a revocation', () => {
  const judge = committed({ lifetime: 'lease' });
  judge.leaseEndsAfter = 100;
  expect([accepts(judge, {}, { latestAt: 99 }), accepts(judge, { a: fresh }, { latestAt: 200 })]).toEqual([
    false,
    true,
  ]);
  judge.isRevoked = true;
  expect(accepts(judge, { a: fresh }, { latestAt: 200 })).toBe(false);
});
