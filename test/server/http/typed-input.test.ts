/** Requests as people type them: each works, or the error names the cause. */
import { expect, it } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { put, startServer } from './json-requests.ts';

it.each([undefined, 'application/x-www-form-urlencoded', 'text/plain;charset=UTF-8', 'application/vnd.api+json'])(
  'accepts JSON sent with Content-Type %s',
  async (type) => {
    const { request } = await startServer();
    const headers = type === undefined ? {} : { 'Content-Type': type };
    for (const [path, body] of [
      ['/v1/batch', '{"ops":[]}'],
      ['/v1/txn', '{}'],
      ['/set', '{"key":"k","value":"v"}'],
      ['/v1/cluster/partitions/1/leader', '{"nodeId":"n2"}'],
    ] as const) {
      expect((await request({ method: 'POST', path, headers, body })).status).toBe(200);
    }
  },
);

it.each([
  ['1', '0'],
  ['True', 'FALSE'],
  ['yes', 'no'],
  ['on', 'off'],
])('accepts the booleans %s and %s', async (yes, no) => {
  const { request, batch } = await startServer();
  await batch([put('a'), put('b')]);
  const { body } = await request({ path: `/v1/kv?keys_only=${yes}&reverse=${no}` });
  expect(body.toString()).toMatch(/^{"items":\[{"key":"a","revision"/);
  expect((await request({ method: 'POST', path: `/v1/cluster/rebalance?dry_run=${yes}` })).status).toBe(200);
});

it('names an ambiguous duration on every route that takes one', async () => {
  const { request, post } = await startServer();
  for (const { status, body } of [
    await request({ method: 'PUT', path: '/v1/kv/a?ttl=5M' }),
    await request({ path: '/v1/kv/a?consistency=stale&max_staleness=5M' }),
    await request({ path: '/set?key=a&value=b&ttl=5M' }),
    await post('/v1/batch', { ops: [put('a', 'b', { ttl: '5M' })] }),
  ]) {
    expect([status, body.toString()]).toEqual([400, expect.stringContaining('minutes or months')]);
  }
});

it.each(['/docs/', '/readyz/', '/livez/', '/metrics/', '/get/?key=a', '/v1/cluster/', '/v1/cluster/partitions/'])(
  'serves %s',
  async (path) => {
    const { request, post } = await startServer();
    expect((await post('/v1/batch/', { ops: [put('a')] })).status).toBe(200);
    expect((await request({ path })).status).toBe(200);
  },
);

it.each([
  ['GET', '/v1/kv/?prefix=a', 'invalid_key', '/v1/kv?prefix='],
  ['DELETE', '/v1/kv/?prefix=a&confirm=a', 'invalid_key', '/v1/kv?prefix='],
  ['GET', '/set/?key=a&value=b', 'method_not_allowed', 'trailing slash'],
  ['POST', '/set/', 'invalid_request', 'trailing slash'],
  ['POST', '/batch', 'route_not_found', 'Did you mean /v1/batch?'],
  ['GET', '//V1/cluster', 'route_not_found', 'Did you mean /v1/cluster?'],
  ['GET', '/healthz', 'route_not_found', '/readyz'],
] as const)('explains %s %s', async (method, path, code, hint) => {
  const { request, node } = await startServer();
  expect(expectProblem(await request({ method, path }), code).detail).toContain(hint);
  expect(node.seen).toEqual([]);
});

it.each([
  [{ op: 'set', key: 'a', value: 'b' }, 'Use "put" instead of "set"'],
  [{ op: 'del', key: 'a' }, 'Use "delete" instead of "del"'],
  [{ op: 'GET', key: 'a' }, 'Use "get" instead of "GET"'],
  [{ op: 1, key: 'a' }, 'op must be "get", "put", "delete", "increment" or "touch"'],
  [{ op: 'incr', key: 'a' }, 'Use "increment" instead of "incr"'],
  [{ op: 'get', key: 'a', keyBase64: 'YQ==' }, 'key or keyBase64, not both'],
])('explains the operation %j', async (operation, hint) => {
  const { post } = await startServer();
  expect(expectProblem(await post('/v1/batch', { ops: [operation] }), 'invalid_request').detail).toContain(hint);
  expect(expectProblem(await post('/v1/txn', { then: [operation] }), 'invalid_request').detail).toContain(hint);
});
