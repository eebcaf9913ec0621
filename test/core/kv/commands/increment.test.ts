import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { changesOf } from '../../../../src/core/kv/changes.ts';
import { commandHeaderBytes, encodeCommand, stampCommand } from '../../../../src/core/kv/command.ts';
import { anyCommand } from '../../../../src/core/kv/commands/table.ts';
import { batch, get, increment, match, named, Partition, put, transaction } from '../partition.ts';

const [min, max] = [-(2n ** 63n), 2n ** 63n - 1n];

test('golden bytes', () => {
  const body = encodeCommand(batch(increment('k', -2n, { ttlMs: 258 })));
  expect(body.subarray(commandHeaderBytes).toString('hex')).toBe(
    '1000' + '00' + '00000015' + '0401' + '00016b' + '0000000000000102' + 'fffffffffffffffe',
  );
});

test('an absent key counts as zero, and the result holds the new value and version', () => {
  const partition = new Partition();
  const record = { value: Buffer.from('5'), contentType: 'text/plain; charset=utf-8', revision: 1, generation: 1 };
  expect(partition.apply(batch(increment('n', 5n))).result).toEqual({
    type: 'batch',
    results: [{ type: 'value', record: { ...record, expiresAt: 0 } }],
  });
  partition.apply(batch(increment('n', -7n)));
  expect(partition.records.get('n')).toMatchObject({ value: Buffer.from('-2'), revision: 2 });
  expect(partition.state).toMatchObject({ keys: 1, bytes: 3 });
});

test('the TTL applies only on creation, and an expired counter starts again', () => {
  const partition = new Partition();
  const count = (logTime: number) => {
    partition.apply(batch(increment('n', 1n, { ttlMs: 100 })), { logTime });
    return [partition.value('n'), partition.records.get('n')?.expiresAt];
  };
  expect([count(1000), count(1099), count(1100)]).toEqual([
    ['1', 1100],
    ['2', 1100],
    ['1', 1200],
  ]);
  partition.apply(put('n', '7', { contentType: 'application/json' }));
  expect(count(1300)).toEqual(['8', 0]);
  expect(partition.records.get('n')?.contentType).toBe('application/json');
});

test.each([
  ['41\n', '42'],
  [' +041\r\n', '42'],
  ['-0', '1'],
  ['-1', '0'],
  [`${max - 1n}`, `${max}`],
  ['0'.repeat(64), '1'],
])('%j becomes %s', (before, after) => {
  const partition = new Partition();
  partition.apply(put('n', before));
  partition.apply(batch(increment('n')));
  expect(partition.value('n')).toBe(after);
});

test.each([
  ...['', ' ', 'abc', '1.0', '1e3', '0x10', '1 2', '--1', '"1"', '１', '0'.repeat(65)].map(
    (value) => [value, 1n, 'not_an_integer'] as const,
  ),
  [`${max}`, 1n, 'integer_overflow'] as const,
  [`${min}`, -1n, 'integer_overflow'] as const,
  [`${max + 1n}`, -1n, 'integer_overflow'] as const,
])('%j plus %s is rejected with %s and changes nothing', (value, by, reason) => {
  const partition = new Partition();
  partition.apply(put('n', value));
  expect(partition.apply(batch(increment('n', by)))).toMatchObject({
    result: { results: [{ type: 'rejected', reason }] },
    writes: [],
    events: [],
  });
});

test('the sum of any two 64-bit integers is exact or rejected', async () => {
  const integer = fc.bigInt(min, max);
  await fc.assert(
    fc.property(integer, integer, (start, by) => {
      const partition = new Partition();
      partition.apply(batch(increment('n', start)));
      partition.apply(batch(increment('n', by)));
      expect(partition.value('n')).toBe(String(start + by < min || start + by > max ? start : start + by));
    }),
  );
});

test('a condition is checked first', () => {
  const partition = new Partition();
  partition.apply(put('n', '1'));
  partition.apply(batch(increment('n', 10n, { conditions: match(9) })));
  partition.apply(batch(increment('n', 100n, { conditions: match(1) })));
  expect(partition.value('n')).toBe('101');
});

test('a rejected increment aborts its transaction, and a retry stays aborted after the value is repaired', () => {
  const partition = new Partition();
  partition.apply(put('bad', 'text'));
  const command = transaction(put('other', 'x'), increment('n'), increment('bad'), get('n'));
  const aborted = { type: 'aborted', succeeded: true, position: 2, reason: 'not_an_integer' };
  expect(partition.apply(command, { dedup: named('t') })).toMatchObject({ result: aborted, events: [] });
  partition.apply(put('bad', '1'));
  expect(partition.apply(command, { dedup: named('t') })).toMatchObject({ result: aborted, replayed: true });
  expect([...partition.records.keys()]).toEqual(['bad']);
});

test('a retry returns the first value and does not count again', () => {
  const partition = new Partition();
  const first = partition.apply(transaction(increment('n')), { dedup: named('a') });
  partition.apply(transaction(increment('n')));
  expect(partition.apply(transaction(increment('n')), { dedup: named('a') }).result).toEqual(first.result);
  expect(partition.value('n')).toBe('2');
});

test('watchers get the computed value from a change record of version 2', () => {
  const partition = new Partition();
  const command = transaction(put('n', '8'), increment('n'));
  const { kept } = partition.apply(command);
  const contentType = '000a' + Buffer.from('text/plain').toString('hex');
  expect(Buffer.from(kept!).toString('hex')).toBe('02' + '04' + '00016e' + contentType + '0000000139');
  const body = encodeCommand(command);
  stampCommand(body, { logTime: 1000, rangeEpoch: 1, generation: 1 });
  expect(changesOf({ index: 1, body }, kept)).toMatchObject([{ type: 'put', value: Buffer.from('9'), revision: 1 }]);
  // Records without a computed value stay readable by the released version.
  expect(partition.apply(put('n', '1', { conditions: match(9) })).kept).toEqual(Buffer.from([1]));
});

test('a nearly full disk rejects it', () => {
  expect(anyCommand.grows(batch(increment('n')))).toBe(true);
});
