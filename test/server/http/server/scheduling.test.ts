import { describe, expect, test } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import { ConnectionAccount } from '../../../../src/server/http/server/connection-account.ts';
import { workOf } from '../../../../src/server/http/server/request-work.ts';
import { anonymous } from '../../../../src/server/service/access.ts';

test.each([
  ['GET', '/v1/kv/a', {}, 1, false],
  ['PUT', '/v1/kv/a', { 'content-length': '1000000' }, 490, false],
  ['PUT', '/v1/kv64/YQ', { 'transfer-encoding': 'chunked' }, 10, false],
  ['POST', '/v1/batches', { 'content-length': '25600' }, 102, false],
  ['POST', '/v1/leases', { 'content-length': '20' }, 2, false],
  ['DELETE', '/v1/leases/1-2', {}, 32, true],
  ['GET', '/v1/kv?prefix=a', {}, 13, true],
  ['GET', 'http://host/v1/kv?prefix=a&limit=10000', {}, 1251, true],
  ['GET', '/v1/kv?limit=1', { accept: 'application/x-ndjson' }, 126, true],
  ['GET', '/v1/count?prefix=a', {}, 126, true],
  ['DELETE', '/v1/kv?prefix=a', {}, 126, true],
  ['GET', '/v1/watch?prefix=a', {}, 32, false],
  ['GET', '/v1/watch?prefix=a&initial=true', {}, 126, true],
  ['GET', '/v1/cluster', {}, 32, false],
  ['POST', '/v1/restore', { 'content-length': '9000000000' }, 32, false],
])('the work of %s %s %j', (method, url, headers, cost, readsRanges) => {
  expect(workOf({ method, url, headers, httpVersion: '1.1', complete: true }, defaults.limits)).toEqual({
    cost,
    readsRanges,
  });
});

describe("a connection's account", () => {
  const accounts = new ConnectionAccount({ holds: ({ tokenHash }) => tokenHash === 'valid' }, '7');
  const address = '10.0.0.1';

  test('belongs to a valid token, and otherwise to the address', () => {
    expect(accounts.of({ id: 'id', tokenHash: 'valid', address }, 'c')).toEqual({
      owner: 'id',
      client: 'c',
      connection: '7',
    });
    expect(accounts.of({ id: 'id', tokenHash: 'forged', address }, 'c').owner).toBe(address);
  });

  test.each([undefined, '', 'a, b', 'x'.repeat(65), 'é'])('has no client for the header %j', (header) => {
    expect(accounts.of({ ...anonymous, address }, header).client).toBe('');
  });
});
