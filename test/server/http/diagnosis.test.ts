/** What the routes count for `top` and log about callers, and the input that the reports refuse. */
import { pino } from 'pino';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ResponseBody } from '../../../src/api/schemas.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { startFront } from './start-front.ts';

async function start(fastPath = true) {
  const lines: Record<string, unknown>[] = [];
  const logger = pino({ base: null, timestamp: false }, { write: (line) => lines.push(JSON.parse(line) as never) });
  const front = await startFront({ limits: { fastPath }, logger });
  onTestFinished(() => front.close());
  front.node.nowMs = () => 0;
  const request = (line: string, body?: object, token?: string) => {
    const [method, path] = line.split(' ') as [string, string];
    const client = path.startsWith('/v1/cluster') ? 'operator' : 'app';
    const headers = { 'Flotilla-Client': client, ...(token && { Authorization: `Bearer ${token}` }) };
    return send(front.baseUrl, { method, path, headers, ...(body && { body: JSON.stringify(body) }) });
  };
  const top = async (query = 'caller=app', token?: string) => {
    const response = await request(`GET /v1/cluster/top?last=1s&${query}`, undefined, token);
    return expectJson(response, 'clusterTop') as ResponseBody<'clusterTop'>;
  };
  return { front, lines, request, top };
}

const put = (key: string) => ({ op: 'put', key, value: '{}' });

describe.each([true, false])('with fastPath %s', (fastPath) => {
  test('each way to use a key counts once, with its bytes', async () => {
    const { request, top } = await start(fastPath);
    await request('PUT /v1/kv/k', {});
    await request('GET /v1/kv/k');
    await request('GET /get?key=k');
    await request('GET /set?key=k&value=ab');
    await request('POST /v1/batch', { ops: [{ op: 'get', key: 'k' }] });
    await request('POST /v1/batches', { batches: [{ ops: [put('k')] }, { txn: { then: [put('k')] } }] });
    await request('DELETE /v1/kv/k');
    await request('GET /readyz');
    const load = { callsPerSecond: 8, readBytesPerSecond: 9, writtenBytesPerSecond: 12 };
    const caller = { address: '127.0.0.1', client: 'app' };
    expect(await top()).toMatchObject({
      sampled: false,
      callers: [{ ...caller, ...load }],
      keys: [{ key: 'k', ...load, callers: [{ ...caller, share: 1 }] }],
    });
  });

  test.each([
    ['GET /v1/kv?prefix=user/', 'user/', 'scan'],
    ['GET /v1/kv?prefix=user/&after=user/5', 'user/', 'scan'],
    ['GET /v1/kv?prefix=user/&after=user/5&reverse=true', 'user/', 'scan'],
    ['GET /v1/kv?start=user/1&end=user/7', 'user/', 'scan'],
    ['GET /v1/kv', '', 'scan'],
    ['GET /v1/count?prefix=us', 'us', 'count'],
    ['DELETE /v1/kv?prefix=user/&confirm=user/', 'user/', 'delete_prefix'],
  ])('%s counts for the range "%s"', async (line, prefix, operation) => {
    const { request, top } = await start(fastPath);
    await request(line);
    expect((await top()).ranges).toMatchObject([{ prefix, operation, callsPerSecond: 1 }]);
  });
});

test('a transaction counts its comparisons and the branch that ran', async () => {
  const { request, top } = await start();
  const compare = [{ key: 'a/0', exists: true }];
  await request('POST /v1/txn', { compare, then: [put('b/1')], else: ['a/1', 'a/2', 'a/3'].map(put) });
  const { total, ranges } = await top();
  expect(total.callsPerSecond).toBe(4);
  expect(ranges).toMatchObject([{ prefix: 'a/', operation: 'txn', transactionKeysMax: 3 }]);
});

test('refusals count for their token, and log it once, without the key', async () => {
  const { request, top, lines } = await start();
  const create = async (name: string, by?: string) => {
    const created = await request('POST /v1/auth/tokens', { name, roles: ['admin'] }, by);
    return expectJson(created, 'createdToken') as ResponseBody<'createdToken'>;
  };
  const admin = (await create('admin')).token;
  const { id, token } = await create('shop', admin);
  await request('POST /v1/auth/enable', undefined, admin);
  await request(`PUT /v1/auth/limits/${id}`, { rate: 1 }, admin);
  await request('GET /v1/kv/secret', undefined, token);
  const refusals = () => lines.filter(({ msg }) => msg === 'request refused at a limit');
  const caller = { tokenId: id, tokenName: 'shop', address: '127.0.0.1', client: 'app' };

  await request('POST /v1/batches', { batches: [{ ops: [put('secret'), put('secret')] }] }, token);
  expectProblem(await request('GET /v1/kv/secret', undefined, token), 'overloaded');
  expect(refusals()).toMatchObject([{ ...caller, code: 'overloaded', operation: 'batches' }]);
  expect(JSON.stringify(refusals())).not.toContain('secret');
  expect(await top('caller=shop', admin)).toMatchObject({
    callers: [{ ...caller, callsPerSecond: 4, refusalsPerSecond: 3, writtenBytesPerSecond: 0 }],
  });

  await request('GET /v1/kv/secret', undefined, `flt_${'A'.repeat(43)}`);
  const { callers } = await top('sort=refusals', admin);
  expect(callers.map(({ tokenId }) => tokenId)).toEqual([id, undefined]);
});

test.each([
  ...['top?last=2m', 'top?limit=101', 'top?limit=0', 'top?sort=size', 'sizes?delimiter=', 'sizes?cursor=x'],
  ...['sizes?prefix=b&cursor=0.0.YQ', 'changes', 'changes?key=', 'changes?key=a&prefix=a', 'changes?key=a&revision=x'],
  ...['changes?key=a&until=2030-01-31T12:00:00', 'changes?key=a&until=2030-13-31T12:00:00Z'],
  'changes?key=a&until=2030-02-30T12:00:00Z',
])('%s is refused', async (target) => {
  const { request } = await start();
  expectProblem(await request(`GET /v1/cluster/${target}`), 'invalid_request');
});
