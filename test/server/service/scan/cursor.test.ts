/** Any client can make a cursor for its query, but only the query is authorized. So no cursor may widen its range. */
import { describe, expect, test } from 'vitest';
import { isEmptyRange } from '../../../../src/core/kv/folders.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import { KvService } from '../../../../src/server/service/kv-service.ts';
import { locksQuery } from '../../../../src/server/service/locks/inspection.ts';
import {
  formatPageCursor,
  formatScanCursor,
  resumeScan,
  startAfter,
} from '../../../../src/server/service/scan/cursor.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { noLeader, scriptedPorts } from '../scripted-ports.ts';

const query = { from: Buffer.from('m'), to: Buffer.from('n'), reverse: false, keysOnly: true };
const invalid = { code: 'invalid_request' };
const context = clientContext(5000);

test.each([
  ['below the range of a scan', false, 'a'],
  ['above the range of a reverse scan', true, 'z'],
])('a cursor %s is refused', (_, reverse, key) => {
  const scanned = { ...query, reverse };
  expect(resumeScan(scanned, formatScanCursor(scanned, Buffer.from(key)))).toMatchObject(invalid);
});

test('a count, a prefix delete and a list of locks refuse a cursor below their range', async () => {
  const ports = scriptedPorts(() => noLeader, { logEnd: () => undefined });
  const kv = new KvService(ports, allowAll);
  const step = { cursor: `0.${formatScanCursor(query, Buffer.from('a'))}`, mayBeAbandoned: () => false };
  expect(await kv.count({ range: query, ...step }, context)).toMatchObject(invalid);
  expect(await kv.deletePrefix({ prefix: query.from, ...step }, context)).toMatchObject(invalid);
  const cursor = formatScanCursor(locksQuery('m'), Buffer.from('locks/{a}/'));
  expect(await kv.locks.list({ prefix: 'm', limit: 10, cursor }, context)).toMatchObject(invalid);
});

describe.each([false, true])('in a scan with reverse: %s', (reverse) => {
  const folding = { delimiter: Buffer.from('/'), prefixBytes: 0 };

  test.each(['a', 'a/1', 'z', 'z/1'])('no cursor or start key at %s leads out of the range', (text) => {
    const key = Buffer.from(text);
    for (const scanned of [
      { ...query, reverse },
      { ...query, reverse, folding },
    ]) {
      for (const rest of [resumeScan(scanned, formatScanCursor(scanned, key)), startAfter(scanned, key)]) {
        if ('code' in rest || isEmptyRange(rest)) continue;
        expect([rest.from, rest.to]).toEqual([query.from, query.to]);
      }
    }
  });
});

test('a page that has passed only deleted keys of a folder continues inside it, because it is not listed yet', () => {
  const folded = { ...query, folding: { delimiter: Buffer.from('/'), prefixBytes: 0 } };
  const cursor = formatPageCursor(folded, { items: [], more: true, passed: Buffer.from('m/deleted') });
  expect(resumeScan(folded, cursor!)).toMatchObject({ from: Buffer.from('m/deleted\0') });
});
