/** The lock routes on a real cluster that requires tokens. n1 has the fast path on, the others off. */
import https from 'node:https';
import { Ajv } from 'ajv';
import { beforeAll, expect, it, vi } from 'vitest';
import { schemas, type SchemaName } from '../../../src/api/schemas.ts';
import type { SecureTestCluster, TestNode } from '../../start-cluster.ts';
import { RawConnection } from '../../server/http/http-client.ts';

let cluster: SecureTestCluster;
let appToken: string;
const ajv = new Ajv({ strict: false });
const patiently = { timeout: 60_000 };

interface Sent {
  readonly body?: unknown;
  readonly token?: string;
  readonly node?: number;
  readonly schema?: SchemaName;
}

interface Body {
  readonly code?: string;
  readonly id: string;
  readonly token: number;
  readonly lease: string;
  readonly key: string;
  readonly cursor?: string;
  readonly [field: string]: unknown;
}

async function send(line: string, { body, token = appToken, node = 0, schema }: Sent = {}) {
  const [method = '', path = ''] = line.split(' ');
  const response = await cluster.request(method, path, {
    node: cluster.nodes[node] as TestNode,
    token,
    timeoutMs: 90_000,
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
  const json = (response.status === 204 ? {} : response.json()) as Body;
  if (schema !== undefined) expect(ajv.validate(schemas[schema], json), JSON.stringify(json)).toBe(true);
  return { status: response.status, json, code: json.code };
}

async function acquire(name: string, body: object = { ttl: '1h' }, sent: Sent = {}): Promise<Body> {
  return (await send(`POST /v1/locks/${name}`, { body, schema: 'lockGrant', ...sent })).json;
}

async function untilWaiters(name: string, waiters: number): Promise<void> {
  const read = () => send(`GET /v1/locks/${name}`, { schema: 'lock' });
  await vi.waitFor(async () => expect((await read()).json).toMatchObject({ waiters }), patiently);
}

async function createToken(): Promise<{ readonly id: string; readonly token: string }> {
  const created = await send('POST /v1/auth/tokens', { token: cluster.token, body: { name: 'app', roles: ['app'] } });
  const token = String(created.json.token);
  for (const node of cluster.nodes.keys()) {
    await vi.waitFor(
      async () => expect((await send('GET /v1/auth/self', { token, node })).status).toBe(200),
      patiently,
    );
  }
  return { id: created.json.id, token };
}

export function lockRouteCases(shared: () => SecureTestCluster): void {
  beforeAll(async () => {
    cluster = shared();
    const prefixes = ['locks/{app/', '{app/'];
    await send('PUT /v1/auth/roles/app', { token: cluster.token, body: { read: prefixes, write: prefixes } });
    appToken = (await createToken()).token;
  });

  it('passes a lock on in order of arrival, and fences the earlier holder', async () => {
    const name = 'app/é %';
    const path = encodeURIComponent(name);
    const first = await acquire(path, { ttl: '1h', value: 'one' });
    expect(first).toMatchObject({ name, ttlMs: 3_600_000, key: `locks/{${name}}/${first.lease}` });
    const second = acquire(path, { ttl: 3600, wait: '1m' }, { node: 1 });
    await untilWaiters(path, 1);
    const third = acquire(path, { ttl: 3600, wait: 60 }, { node: 2 });
    await untilWaiters(path, 2);
    const holder = { token: first.token, lease: first.lease, key: first.key, value: 'one' };
    expect((await send(`GET /v1/locks/${path}`)).json).toEqual({ name, holder, waiters: 2 });

    const write = async ({ key, token }: Body): Promise<unknown> => {
      const body = { compare: [{ key, revision: token }], then: [{ op: 'put', key: `{${name}}/data`, value: 'v' }] };
      return (await send('POST /v1/txn?route=forward', { body })).json['succeeded'];
    };
    expect(await write(first)).toBe(true);
    await send(`DELETE /v1/locks/${path}?lease=${first.lease}&token=${first.token + 1}`);
    await untilWaiters(path, 2);
    let previous = first;
    for (const next of [second, third]) {
      const release = `DELETE /v1/locks/${path}?lease=${previous.lease}&token=${previous.token}`;
      expect([(await send(release)).status, (await send(release)).status]).toEqual([204, 204]);
      expect((await next).token).toBeGreaterThan(previous.token);
      expect([await write(previous), await write(await next)]).toEqual([false, true]);
      previous = await next;
    }
    await send(`DELETE /v1/leases/${previous.lease}`);
    expect((await send(`GET /v1/locks/${path}`, { schema: 'lock' })).json).toEqual({ name, holder: null, waiters: 0 });
  });

  it.each([0, '0', '0s', '50ms'])('leaves no contender and no lease behind after a wait of %j', async (wait) => {
    const name = `app/try-${typeof wait}${wait}`;
    const { token } = await createToken();
    await acquire(name);
    expect(await send(`POST /v1/locks/${name}`, { token, body: { ttl: '1h', wait } })).toMatchObject({
      status: 409,
      code: 'lock_held',
    });
    expect((await send(`GET /v1/locks/${name}`)).json).toMatchObject({ waiters: 0 });
    expect((await send('GET /v1/leases', { token })).json).toEqual({ leases: [] });
  });

  it('removes a waiter whose connection closes', async () => {
    await acquire('app/gone');
    const options = { method: 'POST', ca: cluster.ca, headers: { authorization: `Bearer ${appToken}` }, agent: false };
    const request = https.request(`${cluster.nodes[0]?.url}/v1/locks/app/gone`, options).on('error', () => undefined);
    request.end(JSON.stringify({ ttl: '1h', wait: '1h' }));
    await untilWaiters('app/gone', 1);
    request.destroy();
    await untilWaiters('app/gone', 0);
  });

  it('removes a waiter whose connection closes on the fast path', async () => {
    await acquire('app/gone-fast');
    const connection = await RawConnection.openTls(cluster.nodes[0]?.url ?? '', { ca: cluster.ca });
    const body = JSON.stringify({ ttl: '1h', wait: '1h' });
    const headers = `Host: x\r\nAuthorization: Bearer ${appToken}\r\nContent-Length: ${body.length}`;
    connection.write(`POST /v1/locks/app/gone-fast HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
    await untilWaiters('app/gone-fast', 1);
    connection.destroy();
    await untilWaiters('app/gone-fast', 0);
  });

  it('ends the wait of a token that is revoked, and removes its contender even with stay', async () => {
    await acquire('app/revoked');
    const { id, token } = await createToken();
    const lease = (await send('POST /v1/leases', { token, body: { ttl: '1h' } })).json.id;
    const waiting = send('POST /v1/locks/app/revoked', { token, body: { lease, wait: '1h', stay: true } });
    await untilWaiters('app/revoked', 1);
    expect((await send('POST /v1/locks/app/other', { body: { lease } })).code).toBe('forbidden');
    await send(`DELETE /v1/auth/tokens/${id}`, { token: cluster.token });
    expect((await waiting).code).toBe('unauthenticated');
    await untilWaiters('app/revoked', 0);
  });

  it('lists the locks that a token may read, in pages', async () => {
    for (const name of ['a', 'b', 'b/c']) await acquire(`app/list/${name}`);
    await send('PUT /v1/kv/locks/{app/list/no-lock?route=forward', { body: 'x' });
    const names: unknown[] = [];
    for (let cursor: string | undefined = ''; cursor !== undefined;) {
      const page: Body = (await send(`GET /v1/locks?prefix=app/list/&limit=2${cursor}`, { schema: 'locks' })).json;
      names.push(...(page['locks'] as Body[]).map((lock) => lock['name']));
      cursor = page.cursor && `&cursor=${page.cursor}`;
    }
    expect(names.toSorted()).toEqual(['app/list/a', 'app/list/b', 'app/list/b/c']);
    expect((await send('GET /v1/locks')).code).toBe('forbidden');
    expect((await send('GET /v1/locks', { token: cluster.token, schema: 'locks' })).status).toBe(200);
  });

  it.each([
    ['POST /v1/locks/app/x', {}, 'invalid_request'],
    ['POST /v1/locks/app/x', { ttl: 5, lease: '1-1' }, 'invalid_request'],
    ['POST /v1/locks/app/x', { ttl: 5, stay: true }, 'invalid_request'],
    ['POST /v1/locks/app/x', { ttl: 5, wait: 'soon' }, 'invalid_request'],
    ['POST /v1/locks/app/x', { ttl: 5, wait: '61m' }, 'invalid_request'],
    ['POST /v1/locks/app/x', { ttl: 5, value: '\ud800' }, 'invalid_request'],
    ['POST /v1/locks/app/x', { ttl: 5, value: 'x'.repeat(4097) }, 'value_too_large'],
    ['POST /v1/locks/app/x', { ttl: '10ms' }, 'invalid_ttl'],
    ['POST /v1/locks/app/x', { lease: 'none' }, 'lease_not_found'],
    ['POST /v1/locks/app/%7Bx%7D', { ttl: 5 }, 'invalid_key'],
    ['POST /v1/locks/app/%ff', { ttl: 5 }, 'invalid_key'],
    [`POST /v1/locks/app/${'x'.repeat(1000)}`, { ttl: 5 }, 'invalid_key'],
    ['POST /v1/locks/other', { ttl: 5 }, 'forbidden'],
    ['DELETE /v1/locks/app/x', undefined, 'invalid_request'],
    ['DELETE /v1/locks/app/x?lease=1-1&token=0', undefined, 'invalid_request'],
    ['GET /v1/locks?prefix=app/&limit=1.5', undefined, 'invalid_request'],
    ['GET /v1/locks?prefix=app/&cursor=x', undefined, 'invalid_request'],
  ])('refuses bad request %#', async (line, body, code) => {
    expect((await send(line, { body })).code).toBe(code);
    expect((await send('GET /v1/locks/app/x')).json).toMatchObject({ holder: null });
  });

  it('ends a wait with a retryable error when its node shuts down, and the contender leaves', async () => {
    await acquire('app/stop');
    const waiting = send('POST /v1/locks/app/stop', { node: 2, body: { ttl: '1h', wait: '1h' } });
    await untilWaiters('app/stop', 1);
    const metrics = await cluster.request('GET', '/metrics', { node: cluster.nodes[2] as TestNode });
    expect(metrics.text()).toContain('\nflotilla_lock_waiters 1\n');
    await cluster.nodes[2]?.kill('SIGTERM');
    expect((await waiting).json).toMatchObject({ code: 'shutting_down', retryable: true });
    await untilWaiters('app/stop', 0);
  });
}
