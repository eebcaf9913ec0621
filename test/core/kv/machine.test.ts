/** The effect of one committed entry on a partition. */
import { beforeEach, describe, expect, test } from 'vitest';
import { CommandFormatError } from '../../../src/core/kv/command.ts';
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import { transactionReadBytesMax, type Comparison } from '../../../src/core/kv/commands/transaction.ts';
import { applyCommand, applyNoop, emptyMachineState } from '../../../src/core/kv/machine.ts';
import { TransactionTable } from '../../../src/core/kv/transaction-table.ts';
import { neverRestored } from '../../../src/core/kv/restore-record.ts';
import { del, get, generation, match, named, Partition, put } from './partition.ts';

let partition: Partition;

beforeEach(() => {
  partition = new Partition();
});

const result = (...args: Parameters<Partition['apply']>) => partition.apply(...args).result;
const putAt = (revision: number, created: boolean, expiresAt = 0) => ({
  type: 'put',
  revision,
  generation,
  created,
  expiresAt,
});
const failed = (revision: number) => ({ type: 'condition_failed', current: { generation, revision } });
const absent = { type: 'condition_failed', current: undefined };

describe('put', () => {
  test('creates, then replaces; the revision is the index of the entry', () => {
    const key = Buffer.from('a');
    const record = { value: Buffer.from('one'), contentType: 'text/plain', revision: 1, generation, expiresAt: 0 };
    const write = { type: 'put', key, record, expiresBefore: 0 };
    expect(partition.apply(put('a', 'one'))).toEqual({
      writes: [write],
      result: putAt(1, true),
      replayed: false,
      events: [write],
      state: { ...emptyMachineState, appliedIndex: 1, appliedTerm: 2, logTime: 1000, keys: 1, bytes: 4 },
    });
    expect(result(put('a', 'four'))).toEqual(putAt(2, false));
    expect(partition.state).toMatchObject({ appliedIndex: 2, keys: 1, bytes: 5 });
  });

  test('a key that is deleted and recreated has a new revision', () => {
    partition.apply(put('a', 'one'));
    partition.apply(del('a'));
    expect(result(put('a', 'one'))).toEqual(putAt(3, true));
  });
});

describe('delete', () => {
  test('removes an existing key and reports it', () => {
    partition.apply(put('a', 'one'));
    const key = Buffer.from('a');
    expect(partition.apply(del('a'))).toEqual({
      writes: [{ type: 'delete', key, expiresBefore: 0 }],
      result: { type: 'deleted', revision: 2 },
      replayed: false,
      events: [{ type: 'delete', key, revision: 2 }],
      state: { ...emptyMachineState, appliedIndex: 2, appliedTerm: 2, logTime: 1000 },
    });
  });

  test('reports an absent key, and changes only the applied index', () => {
    expect(partition.apply(del('a'))).toEqual({
      writes: [],
      result: { type: 'not_found' },
      replayed: false,
      events: [],
      // The change record shows that nothing happened: a version byte and no changes.
      kept: Buffer.from([1]),
      state: { ...emptyMachineState, appliedIndex: 1, appliedTerm: 2, logTime: 1000 },
    });
  });
});

describe('conditions', () => {
  const create = { match: undefined, noneMatch: 'any' as const };
  const change = { match: 'any' as const, noneMatch: undefined };

  test('If-None-Match: * creates only', () => {
    expect(result(put('a', 'one', { conditions: create }))).toEqual(putAt(1, true));
    expect(result(put('a', 'two', { conditions: create }))).toEqual(failed(1));
    expect(partition.value('a')).toBe('one');
  });

  test('If-Match: * changes only, and on an absent key fails for both', () => {
    expect(result(put('a', 'one', { conditions: change }))).toEqual(absent);
    expect(result(del('a', change))).toEqual(absent);
    partition.apply(put('a', 'one'));
    expect(result(put('a', 'two', { conditions: change }))).toEqual(putAt(4, false));
    expect(result(del('a', change))).toEqual({ type: 'deleted', revision: 5 });
  });

  test('If-Match holds only for the value with that ETag, or with any of several', () => {
    partition.apply(put('a', 'one'));
    expect(result(put('a', 'two', { conditions: match(9) }))).toEqual(failed(1));
    expect(result(put('a', 'two', { conditions: match(9, 1) }))).toEqual(putAt(3, false));
    expect(result(del('a', match(1)))).toEqual(failed(3));
    expect(result(del('a', match(3)))).toEqual({ type: 'deleted', revision: 5 });
    expect(result(del('a', match(3)))).toEqual(absent);
  });

  test('an ETag from another generation does not match', () => {
    partition.apply(put('a', 'one'));
    const conditions = { match: [{ generation: generation + 1, revision: 1 }], noneMatch: undefined };
    expect(result(put('a', 'two', { conditions }))).toEqual(failed(1));
  });

  test('revisions in a new generation exceed all earlier ones', () => {
    partition.apply(put('a', 'one'));
    const anew = result(put('b', 'two'), { generation: 2 });
    expect(anew).toEqual({ type: 'put', revision: 2 ** 44 + 2, generation: 2, created: true, expiresAt: 0 });
    expect(result(del('b', match(2)), { generation: 2 })).toMatchObject({ type: 'condition_failed' });
    // Earlier writes keep their version.
    expect(result(del('a', match(1)), { generation: 2 })).toEqual({ type: 'deleted', revision: 2 ** 44 + 4 });
  });

  test('If-None-Match with an ETag holds unless the value is that one', () => {
    partition.apply(put('a', 'one'));
    const noneMatch = (revision: number) => ({ match: undefined, noneMatch: [{ generation, revision }] });
    expect(result(put('a', 'two', { conditions: noneMatch(1) }))).toEqual(failed(1));
    expect(result(put('a', 'two', { conditions: noneMatch(7) }))).toEqual(putAt(3, false));
  });

  test('an old ETag does not match a key recreated with the same value', () => {
    partition.apply(put('a', 'one'));
    partition.apply(del('a'));
    partition.apply(put('a', 'one'));
    expect(result(put('a', 'two', { conditions: match(1) }))).toEqual(failed(3));
  });
});

describe('time to live', () => {
  const live = (key: string, ttlMs: number) => put(key, 'x', { ttlMs });

  test('counts from the log time of the entry', () => {
    expect(result(live('a', 500), { logTime: 2000 })).toEqual(putAt(1, true, 2500));
    expect(partition.state.expiring).toBe(1);
  });

  test('counts from the newest log time when a leader stamps an older one', () => {
    partition.apply(put('b', ''), { logTime: 9000 });
    expect(result(live('a', 500), { logTime: 2000 })).toEqual(putAt(2, true, 9500));
  });

  test('a plain put clears it', () => {
    partition.apply(live('a', 500));
    const { writes, state } = partition.apply(put('a', 'y'));
    expect(writes).toMatchObject([{ type: 'put', expiresBefore: 1500, record: { expiresAt: 0 } }]);
    expect(state.expiring).toBe(0);
    expect(result(del('a'), { logTime: 99_000 })).toEqual({ type: 'deleted', revision: 3 });
  });

  test('a key exists until its expiry time, and is then removed before any operation on it', () => {
    partition.apply(live('a', 500));
    expect(result(put('a', 'y', { ttlMs: 500 }), { logTime: 1499 })).toEqual(putAt(2, false, 1999));
    const again = partition.apply(put('a', 'z'), { logTime: 1999 });
    expect(again.result).toEqual(putAt(3, true));
    expect(again.events).toMatchObject([
      { type: 'expire', revision: 3 },
      { type: 'put', record: { revision: 3 } },
    ]);
    expect(again.state).toMatchObject({ keys: 1, bytes: 2, expiring: 0 });
  });

  test('an expired key is absent for a delete, a condition and a get, which remove it', () => {
    for (const touch of [
      (): unknown => result(del('a'), { logTime: 1500 }),
      (): unknown => result(put('a', 'y', { conditions: match(1) }), { logTime: 1500 }),
      (): unknown => result({ type: 'batch', items: [{ operation: get('a'), dedup: undefined }] }, { logTime: 1500 }),
    ]) {
      partition = new Partition();
      partition.apply(live('a', 500));
      expect(touch()).toSatisfy((found) => JSON.stringify(found).match(/not_found|condition_failed/) !== null);
      expect(partition.records.size).toBe(0);
      expect(partition.state).toMatchObject({ keys: 0, bytes: 0, expiring: 0 });
    }
  });
});

describe('sweep', () => {
  const sweep = (key: string, revision: number, logTime: number) =>
    partition.apply(
      {
        type: 'sweep',
        expire: [{ key: Buffer.from(key), version: { generation, revision } }],
        forget: [],
      },
      { logTime },
    );

  test('removes expired keys and notifies watchers', () => {
    partition.apply(put('a', 'x', { ttlMs: 500 }));
    const swept = sweep('a', 1, 1500);
    expect(swept.result).toEqual({ type: 'swept', expired: 1, forgotten: 0 });
    expect(swept.writes).toEqual([{ type: 'delete', key: Buffer.from('a'), expiresBefore: 1500 }]);
    expect(swept.events).toEqual([{ type: 'expire', key: Buffer.from('a'), revision: 2 }]);
    expect(partition.state).toMatchObject({ keys: 0, bytes: 0, expiring: 0 });
  });

  test('keeps a key that has not expired in log time, even if the proposer lists it', () => {
    partition.apply(put('a', 'x', { ttlMs: 500 }));
    expect(sweep('a', 1, 1499).result).toMatchObject({ expired: 0 });
    expect(partition.value('a')).toBe('x');
  });

  test('that is delayed keeps a key that was renewed meanwhile', () => {
    partition.apply(put('a', 'x', { ttlMs: 500 }));
    partition.apply(put('a', 'y', { ttlMs: 5000 }), { logTime: 1400 });
    expect(sweep('a', 1, 1600).result).toMatchObject({ expired: 0 });
    expect(partition.value('a')).toBe('y');
    partition.apply(put('a', 'z'));
    expect(sweep('a', 2, 99_000).result).toMatchObject({ expired: 0 });
    expect(partition.value('a')).toBe('z');
  });

  test('removes an idempotency record by name and time, and keeps a later one of that name', () => {
    partition.apply(put('a', 'x'), { dedup: named('r') });
    const forget = (at: number) => result({ type: 'sweep', expire: [], forget: [{ name: Buffer.from('r'), at }] });
    expect(forget(999)).toMatchObject({ forgotten: 0 });
    expect(forget(1000)).toMatchObject({ forgotten: 1 });
    expect(forget(1000)).toMatchObject({ forgotten: 0 });
    expect(partition.state.remembered).toBe(0);
    expect(partition.apply(put('a', 'x'), { dedup: named('r') }).replayed).toBe(false);
  });
});

describe('retries', () => {
  test('a retry gets the original result and changes nothing', () => {
    const first = partition.apply(put('a', 'x'), { dedup: named('r') });
    partition.apply(put('a', 'y'));
    const repeat = partition.apply(put('a', 'x'), { dedup: named('r') });
    expect(repeat).toMatchObject({ result: first.result, replayed: true, writes: [], events: [] });
    expect(partition.value('a')).toBe('y');
    expect(partition.state).toMatchObject({ appliedIndex: 3, remembered: 1 });
  });

  test('reusing a name for another request is rejected and changes nothing', () => {
    partition.apply(put('a', 'x'), { dedup: named('r', 1) });
    expect(partition.apply(put('a', 'y'), { dedup: named('r', 2) })).toMatchObject({
      result: { type: 'key_reused' },
      replayed: false,
      writes: [],
    });
  });

  test('not_found and a failed condition are replayed too', () => {
    partition.apply(del('a'), { dedup: named('r') });
    partition.apply(put('a', 'x', { conditions: match(7) }), { dedup: named('s') });
    partition.apply(put('a', 'x'));
    expect(partition.apply(del('a'), { dedup: named('r') })).toMatchObject({
      result: { type: 'not_found' },
      replayed: true,
    });
    expect(partition.apply(put('a', 'x', { conditions: match(7) }), { dedup: named('s') })).toMatchObject({
      result: absent,
      replayed: true,
    });
    expect(partition.value('a')).toBe('x');
  });

  test('a refusal is not recorded', () => {
    expect(result(put('a', 'x'), { rangeEpoch: 2, dedup: named('r') })).toEqual({ type: 'wrong_epoch', epoch: 1 });
    expect(partition.apply(put('a', 'x'), { dedup: named('r') })).toMatchObject({
      result: { type: 'put' },
      replayed: false,
    });
  });

  test('a retry is replayed even after the range epoch changed', () => {
    partition.apply(put('a', 'x'), { dedup: named('r') });
    expect(partition.apply(put('a', 'x'), { rangeEpoch: 2, dedup: named('r') }).replayed).toBe(true);
  });

  test('each operation of a batch has a name of its own', () => {
    const items = [
      { operation: put('a', '1'), dedup: named('r/0') },
      { operation: put('b', '2'), dedup: named('r/1') },
    ];
    const first = partition.apply({ type: 'batch', items: items.slice(0, 1) });
    const both = partition.apply({ type: 'batch', items });
    expect(first.result).toEqual({ type: 'batch', results: [putAt(1, true)] });
    expect(both.result).toEqual({ type: 'batch', results: [putAt(1, true), putAt(2, true)] });
    expect(partition.state).toMatchObject({ keys: 2, remembered: 2 });
  });

  test('a transaction is replayed with all its results', () => {
    const transaction = { type: 'transaction' as const, compare: [], then: [put('a', '1'), get('a')], otherwise: [] };
    const first = partition.apply(transaction, { dedup: named('t') });
    partition.apply(put('a', '2'));
    const repeat = partition.apply(transaction, { dedup: named('t') });
    expect(repeat.replayed).toBe(true);
    expect(repeat.result).toEqual(first.result);
    expect(partition.value('a')).toBe('2');
  });
});

describe('batch', () => {
  const batch = (...operations: Operation[]) =>
    partition.apply({ type: 'batch', items: operations.map((operation) => ({ operation, dedup: undefined })) });

  test('runs in order, each operation sees the earlier ones, and watchers see only the net effect', () => {
    partition.apply(put('b', 'old'));
    const { result, events, writes } = batch(
      put('a', '1'),
      get('a'),
      put('a', '2'),
      get('a'),
      del('b'),
      get('b'),
      del('b'),
    );
    expect(result).toMatchObject({
      results: [
        { type: 'put', created: true },
        { type: 'value', record: { value: Buffer.from('1') } },
        { type: 'put', created: false },
        { type: 'value', record: { value: Buffer.from('2') } },
        { type: 'deleted' },
        { type: 'not_found' },
        { type: 'not_found' },
      ],
    });
    expect(events.map(({ type, key }) => `${type} ${Buffer.from(key).toString()}`)).toEqual(['put a', 'delete b']);
    expect(writes).toHaveLength(2);
    expect(partition.state).toMatchObject({ keys: 1, bytes: 2 });
  });

  test('a key created and deleted within it leaves no trace', () => {
    const { writes, events } = batch(put('a', '1'), del('a'));
    expect({ writes, events }).toEqual({ writes: [], events: [] });
    expect(partition.state).toMatchObject({ keys: 0, bytes: 0 });
  });

  test('a failed condition does not block the other operations', () => {
    expect(batch(put('a', '1', { conditions: match(5) }), put('b', '2')).result).toMatchObject({
      results: [{ type: 'condition_failed' }, { type: 'put' }],
    });
  });
});

describe('transaction', () => {
  const key = Buffer.from('a');
  const open: Comparison = { key, exists: undefined, revision: undefined, version: undefined, value: undefined };
  const succeeds = (comparison: Partial<Comparison>) => {
    const done = result({ type: 'transaction', compare: [{ ...open, ...comparison }], then: [], otherwise: [] });
    return done.type === 'transaction' && done.succeeded;
  };

  test.each([
    ['exists', { exists: true }, { exists: false }],
    ['revision', { revision: 1 }, { revision: 2 }],
    ['version', { version: { generation, revision: 1 } }, { version: { generation: 9, revision: 1 } }],
    ['value', { value: Buffer.from('x') }, { value: Buffer.from('X') }],
    ['several', { exists: true, value: Buffer.from('x') }, { exists: true, value: Buffer.from('') }],
  ])('compares by %s', (_name, good, bad) => {
    partition.apply(put('a', 'x'));
    expect(succeeds(good)).toBe(true);
    expect(succeeds(bad)).toBe(false);
  });

  test('an absent key has revision 0 and no value, not even an empty one', () => {
    expect(succeeds({ exists: false })).toBe(true);
    expect(succeeds({ revision: 0 })).toBe(true);
    expect(succeeds({ value: Buffer.from('') })).toBe(false);
    expect(succeeds({ version: { generation, revision: 0 } })).toBe(false);
  });

  test('runs exactly one whole branch', () => {
    const compare = [{ ...open, exists: true }];
    const transaction = {
      type: 'transaction' as const,
      compare,
      then: [del('a')],
      otherwise: [put('a', 'x'), put('b', 'y')],
    };
    expect(result(transaction)).toMatchObject({ succeeded: false, results: [{ type: 'put' }, { type: 'put' }] });
    expect(result(transaction)).toEqual({
      type: 'transaction',
      succeeded: true,
      results: [{ type: 'deleted', revision: 2 }],
    });
    expect([...partition.records.keys()]).toEqual(['b']);
  });
});

test('a transaction that would read too much changes nothing, and is not recorded for retries', () => {
  const half = 'x'.repeat(transactionReadBytesMax / 2);
  partition.apply(put('a', half));
  partition.apply(put('b', half));
  partition.apply(put('c', 'x'));
  const reading = (...keys: string[]) => {
    const then = [put('new', ''), del('c'), ...keys.map(get)];
    return partition.apply({ type: 'transaction', compare: [], then, otherwise: [] }, { dedup: named('t') });
  };
  expect(reading('a', 'b', 'a')).toMatchObject({ result: { type: 'result_too_large' }, writes: [], events: [] });
  expect(partition.value('c')).toBe('x');
  expect(partition.state).toMatchObject({ keys: 3, remembered: 0 });
  expect(reading('a', 'b')).toMatchObject({ result: { type: 'transaction' }, replayed: false });
});

test('a command routed under another epoch changes nothing', () => {
  partition.apply(put('a', 'one'));
  const before = new Map(partition.records);
  expect(result(put('a', 'two'), { rangeEpoch: 2 })).toEqual({ type: 'wrong_epoch', epoch: 1 });
  expect(result(del('a'), { rangeEpoch: 0 })).toEqual({ type: 'wrong_epoch', epoch: 1 });
  expect(partition.records).toEqual(before);
  expect(partition.state).toMatchObject({ appliedIndex: 3, keys: 1, bytes: 4 });
});

test('log time never decreases, whatever an entry carries', () => {
  partition.apply(put('a', ''), { logTime: 5000 });
  partition.apply(put('a', ''), { logTime: 3000 });
  expect(partition.state.logTime).toBe(5000);
});

test('a no-op moves only the applied index', () => {
  partition.apply(put('a', 'one'));
  const { state } = partition;
  expect(applyNoop(state, { index: 2, term: 3 })).toEqual({ ...state, appliedIndex: 2, appliedTerm: 3 });
});

test('`__proto__` is a key like any other', () => {
  partition.apply(put('__proto__', 'x'));
  expect(result(del('__proto__'))).toEqual({ type: 'deleted', revision: 2 });
});

test('a command of unknown version stops the replica', () => {
  const body = Buffer.from([9, 0, 0, 0]);
  const nothing = {
    get: () => undefined,
    header: () => undefined,
    remembered: () => undefined,
    sessionHorizon: () => -1,
    restoreRecord: () => neverRestored,
    rangeRecord: () => undefined,
    lease: () => undefined,
    transactions: () => new TransactionTable(),
    leaseCount: () => 0,
    attachment: () => undefined,
  };
  const apply = () => applyCommand({ epoch: 1 }, nothing, emptyMachineState, { index: 1, term: 1, body });
  expect(apply).toThrow(CommandFormatError);
});
