import { expect, test } from 'vitest';
import { commandHeaderBytes, encodeCommand } from '../../../../src/core/kv/command.ts';
import { touchedBytesMax } from '../../../../src/core/kv/commands/touch.ts';
import { batch, match, Partition, put, touch, transaction } from '../partition.ts';

function withKey(ttlMs: number): Partition {
  const partition = new Partition();
  partition.apply(put('k', 'value', { ttlMs }), { logTime: 1000 });
  return partition;
}

test('golden bytes', () => {
  expect(
    encodeCommand(batch(touch('k', 258)))
      .subarray(commandHeaderBytes)
      .toString('hex'),
  ).toBe('1000' + '00' + '0000000d' + '0501' + '00016b' + '0000000000000102');
});

test.each([
  [100, 1100],
  [0, 0],
  [9000, 10_000],
])('replaces a TTL of %i ms, keeps the value and version, and emits no event', (ttlMs, expiresBefore) => {
  const partition = withKey(ttlMs);
  const before = partition.records.get('k');
  const { result, writes, events, kept, state } = partition.apply(batch(touch('k', 500)), { logTime: 1050 });
  expect(result).toEqual({
    type: 'batch',
    results: [{ type: 'put', revision: 1, generation: 1, created: false, expiresAt: 1550 }],
  });
  expect(writes).toEqual([
    { type: 'put', key: Buffer.from('k'), record: { ...before, expiresAt: 1550 }, expiresBefore },
  ]);
  expect({ events, kept }).toEqual({ events: [], kept: undefined });
  expect(state).toMatchObject({ keys: 1, bytes: 6, expiring: 1 });
});

test('neither creates a key nor revives an expired one', () => {
  const partition = withKey(100);
  expect(partition.apply(batch(touch('k', 500), touch('none', 500)), { logTime: 1100 })).toMatchObject({
    result: { results: [{ type: 'not_found' }, { type: 'not_found' }] },
    events: [{ type: 'expire' }],
  });
  expect(partition.records.size).toBe(0);
});

test('a sweep proposed before the touch spares the key, although its version still matches', () => {
  const partition = withKey(100);
  partition.apply(batch(touch('k', 500)), { logTime: 1099 });
  const expire = [{ key: Buffer.from('k'), version: { revision: 1, generation: 1 } }];
  expect(partition.apply({ type: 'sweep', expire, forget: [] }, { logTime: 1101 }).result).toMatchObject({
    expired: 0,
  });
  expect(partition.value('k')).toBe('value');
  expect(partition.apply({ type: 'sweep', expire, forget: [] }, { logTime: 1599 }).result).toMatchObject({
    expired: 1,
  });
});

test('renews only the version that a condition names', () => {
  const partition = withKey(100);
  partition.apply(batch(touch('k', 500, match(9))));
  expect(partition.records.get('k')?.expiresAt).toBe(1100);
  partition.apply(batch(touch('k', 500, match(1))));
  expect(partition.records.get('k')?.expiresAt).toBe(1500);
});

test('a put earlier in the same transaction still has its event', () => {
  const { events } = withKey(0).apply(transaction(put('k', 'new'), touch('k', 500)));
  expect(events).toMatchObject([{ type: 'put', record: { value: Buffer.from('new'), revision: 2, expiresAt: 1500 } }]);
});

test('one entry rewrites a bounded amount', () => {
  const partition = new Partition();
  const keys = ['a', 'b', 'c'];
  for (const key of keys) partition.apply(put(key, 'x'.repeat(touchedBytesMax / 2)));
  const touches = keys.map((key) => touch(key, 500));
  const aborted = partition.apply(transaction(...touches));
  expect(aborted.result).toEqual({ type: 'aborted', succeeded: true, position: 2, reason: 'touches_too_large' });
  expect(aborted.writes.length).toBe(0);
  expect(partition.apply(batch(...touches)).result).toMatchObject({
    results: [{ type: 'put' }, { type: 'put' }, { type: 'rejected', reason: 'touches_too_large' }],
  });
});
