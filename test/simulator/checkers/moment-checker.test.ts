import { describe, expect, test } from 'vitest';
import type { StateWrite } from '../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { MomentChecker, type SeenKey } from '../../tools/simulator/checkers/moment-checker.ts';
import { checkLease } from '../../tools/simulator/workload/metadata-writes.ts';

function put(key: string, revision: number, { value = 'none', expiresAt = 0 } = {}): StateWrite {
  const record = { value: Buffer.from(value), contentType: '', revision, generation: 1, expiresAt };
  return { type: 'put', key: Buffer.from(key), record, expiresBefore: 0 };
}

function del(key: string): StateWrite {
  return { type: 'delete', key: Buffer.from(key), expiresBefore: 0 };
}

function attach(key: string, revision: number): StateWrite {
  const attachment = { lease: { home: 1, revision: 1 }, recordRevision: 1, revision };
  return { type: 'attachment', key: Buffer.from(key), attachment, previous: undefined };
}

/** `m/a` has a lease, and `m/b` expires at 1000. */
function start() {
  const checker = new MomentChecker('m/', checkLease);
  const apply = (appliedIndex: number, writes: StateWrite[], logTime = 1): void =>
    checker.applied(1 as PartitionId, { appliedIndex, logTime }, writes);
  apply(2, [put('m/a', 2, { value: '1-1' }), attach('m/a', 2), put('m/b', 2, { expiresAt: 1000 }), put('other', 2)]);
  return { checker, apply };
}

const page = (keys: Record<string, SeenKey>) => new Map(Object.entries(keys).map(([key, seen]) => [`m/${key}`, seen]));

describe('a read of one moment', () => {
  test.each<[string, Record<string, SeenKey>, boolean]>([
    ['the state before a rename', { a: { revision: 2, isLeased: true }, b: { expiresAt: 1000 } }, true],
    ['the state after it', { b: {}, c: { revision: 3, isLeased: false } }, true],
    ['neither name', { b: {} }, false],
    ['both names', { a: {}, b: {}, c: {} }, false],
    ['another revision', { a: { revision: 3 }, b: {} }, false],
    ['another expiry time', { a: {}, b: { expiresAt: 0 } }, false],
    ['a key without its lease', { a: { isLeased: false }, b: {} }, false],
  ])('finds %s', (_, found, isPossible) => {
    const { checker, apply } = start();
    const checks = checker.beginRead();
    apply(3, [del('m/a'), put('m/c', 3)]);
    const check = expect(() => checks.oneMoment('a page', page(found)));
    if (isPossible) check.not.toThrow();
    else check.toThrow('a page found');
  });

  test('includes a touch that was applied before it, also if a slower replica repeats an earlier entry', () => {
    const { checker, apply } = start();
    apply(3, [put('m/b', 2, { expiresAt: 5 })]);
    apply(2, [put('m/b', 2, { expiresAt: 1000 })]);
    expect(() => checker.beginRead().oneMoment('a page', page({ a: {}, b: { expiresAt: 1000 } }))).toThrow();
    checker.beginRead().oneMoment('a page', page({ a: {}, b: { expiresAt: 5 } }));
  });

  test('has no key that had expired when it was sent', () => {
    const { checker, apply } = start();
    const earlier = checker.beginRead();
    apply(3, [], 1000);
    earlier.oneMoment('a page', page({ a: {}, b: {} }));
    expect(() => checker.beginRead().oneMoment('a page', page({ a: {}, b: {} }))).toThrow('a page found');
  });
});

test('a count during a rename is exact in one step, and may miss or repeat that key in several', () => {
  const { checker, apply } = start();
  const checks = checker.beginRead();
  apply(3, [del('m/a'), put('m/c', 3)]);
  for (const count of [1, 2, 3]) checks.count(count, 'several');
  checks.count(2, 'one');
  for (const count of [0, 4]) expect(() => checks.count(count, 'several')).toThrow(`gave ${count}`);
  for (const count of [1, 3]) expect(() => checks.count(count, 'one')).toThrow(`gave ${count}`);
});

describe('a write', () => {
  test.each<[string, StateWrite[]]>([
    ['keeps the lease with keepLease', [put('m/a', 3, { value: 'keepLease' }), attach('m/a', 3)]],
    ['keeps the lease as a touch', [put('m/a', 2, { value: '1-1', expiresAt: 9 })]],
    ['detaches the key otherwise', [put('m/a', 3)]],
  ])('%s', (_, writes) => {
    expect(() => start().apply(3, writes)).not.toThrow();
  });

  test.each<[string, StateWrite[]]>([
    ['lose the lease with keepLease', [put('m/a', 3, { value: 'keepLease' })]],
    ['lose the lease as an increment', [put('m/a', 3, { value: '1' })]],
    ['gain a lease with keepLease', [put('m/b', 3, { value: 'keepLease' }), attach('m/b', 3)]],
    ['keep the lease without keepLease', [put('m/a', 3), attach('m/a', 3)]],
    ['omit the lease that it names', [put('m/c', 3, { value: '1-1' })]],
  ])('must not %s', (_, writes) => {
    expect(() => start().apply(3, writes)).toThrow('a write turned');
  });
});

test.each([
  ['stays while a transaction that found it alive locks it', 900, true],
  ['does not return when a transaction locks it too late', 1100, false],
])('a key whose time has passed %s', (_, lockedAt, stays) => {
  const { checker, apply } = start();
  const intent = { type: 'intent', keys: [Buffer.from('m/b')] };
  apply(3, [{ type: 'transaction', slot: 0, record: intent } as unknown as StateWrite], lockedAt);
  apply(4, [], 1200);
  checker.beginRead().oneMoment('a read', page(stays ? { a: {}, b: {} } : { a: {} }));
  apply(5, [{ type: 'transaction', slot: 0, record: undefined }], 1300);
  expect(() => checker.beginRead().oneMoment('a read', page({ a: {}, b: {} }))).toThrow('a read found');
});
