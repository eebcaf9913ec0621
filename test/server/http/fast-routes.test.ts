/** Leases, counts and prefix deletes get the same responses on the fast path and through Express. */
import { expect, onTestFinished, test } from 'vitest';
import { fastRoutes } from '../../../src/api/fast-path.ts';
import { frequentRoutes } from '../../../src/server/http/server/fast-path.ts';
import { send } from './http-client.ts';
import { startFront } from './start-front.ts';

test.each(fastRoutes)('$method $path has a route that needs no Express', ({ method, path }) => {
  expect(frequentRoutes.find((route) => route.path === path)?.methods).toContain(method);
});

test.each([true, false])('leases, counts and prefix deletes work with fastPath %s', async (fastPath) => {
  const front = await startFront({ limits: { fastPath } });
  onTestFinished(() => front.close());
  const call = async (method: string, path: string, json?: object) => {
    const body = json && JSON.stringify(json);
    const response = await send(front.baseUrl, { method, path, ...(body && { body }) });
    return [response.status, JSON.parse(response.body.toString() || '{}') as Record<string, unknown>] as const;
  };
  const [status, granted] = await call('POST', '/v1/leases', { ttl: '1m' });
  const id = String(granted['id']);
  expect([status, granted]).toEqual([201, { id, ttlMs: 60_000 }]);
  for (const target of ['a/1', 'a/2', 'b']) await call('PUT', `/v1/kv/${target}`, {});
  expect(await call('GET', '/v1/count?prefix=a/')).toEqual([200, { count: 2 }]);
  expect(await call('POST', `/v1/leases/${id}/keepalive?route=forward`)).toEqual([200, granted]);
  expect(await call('POST', '/v1/leases/keepalive', { ids: [id] })).toMatchObject([
    200,
    { results: [{ status: 200 }] },
  ]);

  const refused = [
    await call('POST', `/v1/leases/${id}`),
    await call('DELETE', `/v1/leases/${id}/keepalive`),
    await call('DELETE', '/v1/leases/keepalive'),
    await call('POST', '/v1/count'),
    await call('DELETE', `/v1/leases/${id}?unknown=1`),
    await call('DELETE', '/v1/kv?prefix=a/'),
  ];
  expect(refused.map(([code]) => code)).toEqual([405, 405, 405, 405, 400, 400]);

  expect(await call('DELETE', `/v1/leases/${id}`)).toEqual([204, {}]);
  expect(await call('DELETE', `/v1/leases/${id}`)).toMatchObject([404, { code: 'lease_not_found' }]);
  expect(await call('DELETE', '/v1/kv?prefix=a/&confirm=a/')).toEqual([200, { deleted: 2 }]);
  expect(await call('GET', '/v1/count')).toEqual([200, { count: 1 }]);
});
