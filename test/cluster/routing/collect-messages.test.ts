/** The wire form of a `collect` read. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodePoint } from '../../../src/cluster/replica/lineage.ts';
import type { CollectQuery } from '../../../src/cluster/replica/pending.ts';
import { decodeCollect, decodeCollected, encodeCollect } from '../../../src/cluster/routing/collect-messages.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { get, put, transaction } from '../../core/kv/partition.ts';
import { overTheWire } from './router-world.ts';

const query: CollectQuery = {
  type: 'collect',
  share: { type: 'transaction', compare: [], then: [get('a')], otherwise: [get('b')] },
  readBytesMax: 100,
  previous: { generation: 1, index: 9, versions: [7, 0, 0, 0] },
};
const decode = (changes: object, isOwnKey = true) =>
  decodeCollect({ ...(overTheWire(encodeCollect(query)) as object), ...changes }, () => isOwnKey);

test('a query arrives unchanged', () => {
  expect(overTheWire(decode({}))).toEqual(overTheWire(query));
});

test('a write, another command, a limit above the maximum and a key of another partition are malformed', () => {
  expect(decode({ share: encodeCommand(transaction(put('a', 'v'))) })).toBeUndefined();
  expect(decode({ share: encodeCommand(put('a', 'v')) })).toBeUndefined();
  expect(decode({ readBytesMax: 2 ** 30 })).toBeUndefined();
  expect(decode({}, false)).toBeUndefined();
});

test('a truncated share is malformed, and arbitrary values never count as unchanged', async () => {
  const share = encodeCommand(query.share);
  const property = fc.property(fc.nat(share.length - 1), fc.anything(), (length, value) => {
    expect(decode({ share: share.subarray(0, length) })).toBeUndefined();
    expect(decodeCollected({ ...encodePoint(query.previous!), isUnchanged: value })?.isUnchanged).toBe(value === true);
    expect(decodeCollected({ isUnchanged: true, versions: value })).toBeUndefined();
  });
  await fc.assert(property, { numRuns: 200 });
});
