/** Any client can make a cursor for its query, but only the query is authorized. So no cursor may widen its range. */
import { expect, test } from 'vitest';
import { allowAll } from '../../../../src/server/service/access.ts';
import { KvService } from '../../../../src/server/service/kv-service.ts';
import { locksQuery } from '../../../../src/server/service/locks/inspection.ts';
import { formatScanCursor, resumeScan } from '../../../../src/server/service/scan/cursor.ts';
import { clientContext } from '../../../../src/testing/sim/workload/context.ts';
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
