/** The `keepTtl` option of a put. */
import { expect, test } from 'vitest';
import { commandHeaderBytes, decodeCommand, encodeCommand } from '../../../../src/core/kv/command.ts';
import { batch, Partition, put, touch } from '../partition.ts';

const keeping = put('k', 'new', { keepTtl: true, contentType: '' });

test('golden bytes', () => {
  const body = encodeCommand(keeping);
  expect(body.subarray(commandHeaderBytes).toString('hex')).toBe('0108' + '00016b' + '0000' + '6e6577');
  expect(decodeCommand(body).command).toEqual(keeping);
});

test.each([
  [100, 1100],
  [0, 0],
])('keeps a TTL of %i ms while the value and version change', (ttlMs, expiresAt) => {
  const partition = new Partition();
  partition.apply(put('k', 'old', { ttlMs }), { logTime: 1000 });
  expect(partition.apply(keeping, { logTime: 1099 })).toMatchObject({
    result: { type: 'put', revision: 2, created: false, expiresAt },
    writes: [{ record: { value: Buffer.from('new'), expiresAt }, expiresBefore: expiresAt }],
    events: [{ type: 'put' }],
    state: { keys: 1, expiring: Math.sign(ttlMs) },
  });
});

test('an absent or expired key gets no TTL', () => {
  const partition = new Partition();
  expect(partition.apply(keeping, { logTime: 1000 }).result).toMatchObject({ created: true, expiresAt: 0 });
  partition.apply(put('k', 'old', { ttlMs: 100 }), { logTime: 1000 });
  expect(partition.apply(keeping, { logTime: 1100 })).toMatchObject({
    result: { created: true, expiresAt: 0 },
    state: { expiring: 0 },
  });
});

test('keeps a TTL that the same entry has set', () => {
  const { result } = new Partition().apply(batch(put('k', 'old'), touch('k', 500), keeping), { logTime: 1000 });
  expect(result).toMatchObject({ results: [{ expiresAt: 0 }, { expiresAt: 1500 }, { expiresAt: 1500 }] });
});
