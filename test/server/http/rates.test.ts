/** The request rate of a role, on a clock that only the test moves. */
import { afterEach, describe, expect, it } from 'vitest';
import type { CreatedTokenBody } from '../../../src/api/auth-schemas.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { send, type Answer } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
let admin: string | undefined;
let nowMs = 0;

function as(token: string | undefined, request: string, body?: object): Promise<Answer> {
  const [method = '', path = ''] = request.split(' ');
  const headers = token === undefined ? {} : { Authorization: `Bearer ${token}` };
  return send(front.baseUrl, { method, path, headers, ...(body && { body: JSON.stringify(body) }) });
}

async function tokenOf(...roles: string[]): Promise<string> {
  const created = await as(admin, 'POST /v1/auth/tokens', { name: 'app', roles });
  return (expectJson(created, 'createdToken') as CreatedTokenBody).token;
}

function putRole(name: string, rate?: unknown): Promise<Answer> {
  return as(admin, `PUT /v1/auth/roles/${name}`, { read: [''], write: [''], rate });
}

async function start(fastPath = true): Promise<string> {
  front = await startFront({ limits: { fastPath } });
  front.node.nowMs = () => nowMs;
  admin = undefined;
  admin = await tokenOf('admin');
  expect(expectJson(await putRole('slow', 4), 'role')).toMatchObject({ rate: 4 });
  await as(admin, 'POST /v1/auth/enable');
  return tokenOf('slow');
}

/** How many of ten puts succeed. */
async function admitted(token: string): Promise<number> {
  let count = 0;
  for (let n = 0; n < 10; n += 1) if ((await as(token, 'PUT /v1/kv/k', {})).status < 300) count += 1;
  return count;
}

const ops = (length: number) => Array.from({ length }, (_, n) => ({ op: 'get', key: `k${n}` }));

afterEach(() => front.close());

describe.each([true, false])('with the fast path %s', (fastPath) => {
  it('limits each token of the role by itself, and saves up one second at most', async () => {
    const token = await start(fastPath);
    expect(await admitted(token)).toBe(4);
    const refused = await as(token, 'GET /v1/kv/k');
    expect(expectProblem(refused, 'overloaded').detail).toMatch(/role slow limits token \w+ to 4 operations/);
    expect(refused.headers['retry-after']).toBe('1');
    expect(await admitted(await tokenOf('slow'))).toBe(4);
    nowMs += 500;
    expect(await admitted(token)).toBe(2);
    nowMs += 60_000;
    expect(await admitted(token)).toBe(4);
  });
});

it('counts a batch by its operations, and makes a large one pay afterwards', async () => {
  const token = await start();
  expect((await as(token, 'POST /v1/batch', { ops: ops(3) })).status).toBe(200);
  expectProblem(await as(token, 'POST /v1/txn', { then: ops(2) }), 'overloaded');
  nowMs += 1000;
  expect((await as(token, 'POST /v1/batch', { ops: ops(43) })).status).toBe(200);
  expect((await as(token, 'GET /v1/kv/k')).headers['retry-after']).toBe('10');
  nowMs += 10_000;
  expect(await admitted(token)).toBe(1);
});

it('limits every request for data, but no renewal or release', async () => {
  const token = await start();
  await admitted(token);
  const limited = [
    'GET /v1/kv?prefix=k',
    'GET /v1/count?prefix=k',
    'DELETE /v1/kv?prefix=k&confirm=k',
    'GET /v1/watch?prefix=k',
    'GET /v1/leases',
  ];
  for (const request of [...limited, 'POST /v1/leases', 'POST /v1/locks/l', 'GET /v1/locks']) {
    expect((await as(token, request)).status, request).toBe(429);
  }
  for (const request of ['POST /v1/leases/1-1/keepalive', 'DELETE /v1/leases/1-1', 'DELETE /v1/locks/l?lease=1-1']) {
    expect((await as(token, request)).status, request).not.toBe(429);
  }
});

it('applies the lowest rate of a token, survives rotation and other changes, and ends with the setting', async () => {
  const token = await start();
  await putRole('fast', 8);
  await putRole('free');
  expect(await admitted(await tokenOf('free', 'fast', 'slow'))).toBe(4);
  expect(await admitted(token)).toBe(4);
  const { id } = expectJson(await as(token, 'GET /v1/auth/self'), 'self') as { id: string };
  const rotated = JSON.parse(
    (await as(admin, `POST /v1/auth/tokens/${id}/rotate`)).body.toString(),
  ) as CreatedTokenBody;
  expectProblem(await as(rotated.token, 'GET /v1/kv/k'), 'overloaded');
  expect(expectJson(await putRole('slow'), 'role')).not.toHaveProperty('rate');
  expect(await admitted(token)).toBe(10);
  for (const rate of [0, -1, 1.5, '4']) expectProblem(await putRole('slow', rate), 'invalid_request');
});

it('limits one token below the rate of its role, across a rotation and until the limit is lifted', async () => {
  const token = await start();
  const { id } = expectJson(await as(token, 'GET /v1/auth/self'), 'self') as { id: string };
  const limit = (rate: unknown) => as(admin, `PUT /v1/auth/limits/${id}`, { rate });
  expect(expectJson(await limit(9), 'limitedToken')).toMatchObject({ rate: 4, enforced: true });
  await limit(2);
  await as(admin, `POST /v1/auth/tokens/${id}/rotate`);
  expect(expectJson(await as(admin, `GET /v1/auth/tokens/${id}`), 'token')).toMatchObject({ rate: 2 });
  expect([await admitted(token), await admitted(await tokenOf('slow'))]).toEqual([2, 4]);
  for (const rate of [0, 1.5, '4', null]) expectProblem(await limit(rate), 'invalid_request');
  expectProblem(await as(token, `DELETE /v1/auth/limits/${id}`), 'forbidden');
  expectJson(await as(admin, `DELETE /v1/auth/limits/${id}`), 'limitedToken');
  nowMs += 1000;
  expect(await admitted(token)).toBe(4);
});
