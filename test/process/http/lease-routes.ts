/** The lease routes on a real cluster that requires tokens. n1 has the fast path on, the others off. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Ajv } from 'ajv';
import { schemas, type SchemaName } from '../../../src/api/schemas.ts';
import { connect } from '../../../src/client/connect.ts';
import type { SecureTestCluster, TestNode } from '../../start-cluster.ts';

let cluster: SecureTestCluster;
const tokens = { ada: '', bob: '', admin: '' };
const ids = { ada: '', bob: '' };
const ajv = new Ajv({ strict: false });

interface Sent {
  readonly body?: unknown;
  readonly as?: keyof typeof tokens;
  readonly node?: number;
  readonly headers?: Record<string, string>;
  readonly schema?: SchemaName;
}

async function send(line: string, { body, as = 'ada', node = 0, headers, schema }: Sent = {}) {
  const [method = '', path = ''] = line.split(' ');
  const response = await cluster.request(method, path, {
    node: cluster.nodes[node] as TestNode,
    token: tokens[as],
    headers: { ...headers },
    ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });
  const isJson = String(response.headers['content-type']).includes('json');
  const json = (isJson ? response.json() : {}) as Record<string, unknown>;
  if (schema !== undefined) expect(ajv.validate(schemas[schema], json), JSON.stringify(json)).toBe(true);
  return { status: response.status, headers: response.headers, json, code: json['code'] };
}

async function grant(ttl: string | number = '1h', sent: Sent = {}): Promise<string> {
  const granted = await send('POST /v1/leases', { body: { ttl }, schema: 'leaseGrant', ...sent });
  expect(granted.status).toBe(201);
  return granted.json['id'] as string;
}

async function keysOf(prefix: string): Promise<string[]> {
  const { json } = await send(`GET /v1/kv?prefix=${prefix}`);
  return (json['items'] as { key: string }[]).map(({ key }) => key);
}

export function leaseRouteCases(shared: () => SecureTestCluster): void {
  beforeAll(async () => {
    cluster = shared();
    tokens.admin = cluster.token;
    await send('PUT /v1/auth/roles/all', { as: 'admin', body: { read: [''], write: [''] } });
    for (const name of ['ada', 'bob'] as const) {
      const { json } = await send('POST /v1/auth/tokens', { as: 'admin', body: { name, roles: ['all'] } });
      tokens[name] = json['token'] as string;
      ids[name] = json['id'] as string;
    }
    for (const node of [0, 1, 2]) {
      await vi.waitUntil(async () => (await send('GET /v1/leases', { as: 'bob', node })).status === 200, 60_000);
    }
  });

  it('attaches keys of every partition by put, batch and txn, and deletes them before a revoke returns', async () => {
    const lease = await grant();
    const keys = Array.from({ length: 12 }, (_, n) => `a/${n.toString(16)}`);
    for (const [n, key] of keys.slice(0, 6).entries()) {
      expect((await send(`PUT /v1/kv/${key}?lease=${lease}`, { body: 'v', node: n % 3 })).status).toBe(201);
    }
    const ops = keys.slice(6).map((key) => ({ op: 'put', key, value: 'v', lease }));
    await send('POST /v1/batch', { body: { ops: ops.slice(1) } });
    await send('POST /v1/txn', { body: { then: ops.slice(0, 1) } });
    await send('PUT /v1/kv/a/0', { body: 'detached' });

    const { json } = await send(`GET /v1/leases/${lease}?keys=true`, { schema: 'lease', node: 1 });
    expect(json).toMatchObject({
      id: lease,
      ttlMs: 3_600_000,
      owner: ids.ada,
      keys: keys.slice(1).map((key) => ({ key })),
    });

    const revoked = await send(`DELETE /v1/leases/${lease}`, { node: 2 });
    expect([revoked.status, revoked.headers['content-length']]).toEqual([204, undefined]);
    expect(await keysOf('a/')).toEqual(['a/0']);
    for (const line of [
      `GET /v1/leases/${lease}`,
      `POST /v1/leases/${lease}/keepalive`,
      `DELETE /v1/leases/${lease}`,
    ]) {
      expect(await send(line)).toMatchObject({ status: 404, code: 'lease_not_found' });
    }
  });

  it('deletes the keys of an abandoned lease, and counts it', async () => {
    const lease = await grant(3);
    await send('POST /v1/batch', {
      body: { ops: Array.from('abcdef').map((n) => ({ op: 'put', key: `b/${n}`, value: '', lease })) },
    });
    expect(await keysOf('b/')).toHaveLength(6);
    await expect.poll(() => keysOf('b/'), { interval: 200 }).toEqual([]);
    const scrapes = await Promise.all(cluster.nodes.map((node) => cluster.request('GET', '/metrics', { node })));
    expect(scrapes.some(({ body }) => /^flotilla_leases_expired_total [1-9]/m.test(body.toString()))).toBe(true);
  });

  it.each(['ended', '1-999999', '99-1', '0-0', 'nope', ''])('writes nothing for the lease "%s"', async (name) => {
    const lease = name === 'ended' ? await grant() : name;
    if (name === 'ended') await send(`DELETE /v1/leases/${lease}`);
    for (const key of 'abcdef') {
      const put = await send(`PUT /v1/kv/c/${key}?lease=${lease}`, { body: 'v' });
      expect(put).toMatchObject({ status: 404, json: { code: 'lease_not_found', outcome: 'not_applied' } });
    }
    const then = [
      { op: 'put', key: 'c/{t}1', value: 'v' },
      { op: 'put', key: 'c/{t}2', value: 'v', lease },
    ];
    expect(await send('POST /v1/txn', { body: { then } })).toMatchObject({ status: 404, code: 'lease_not_found' });
    const batch = await send('POST /v1/batch', { body: { ops: then.slice(1) } });
    expect(batch.json).toMatchObject({ results: [{ status: 404, error: { code: 'lease_not_found' } }] });
    expect(await keysOf('c/')).toEqual([]);
  });

  it('replays the result of a put whose lease has ended since', async () => {
    const lease = await grant();
    const put = (node: number) =>
      send(`PUT /v1/kv/d?lease=${lease}`, { body: 'v', node, headers: { 'idempotency-key': 'once' } });
    const first = await put(0);
    await send(`DELETE /v1/leases/${lease}`);
    expect(await put(1)).toMatchObject({ status: 201, json: first.json, headers: { 'idempotency-replayed': 'true' } });
    expect((await send('GET /v1/kv/d')).status).toBe(404);
  });

  it('lets only the owner and administrators use a lease', async () => {
    const [lease, own] = [await grant(), await grant('1h', { as: 'bob' })];
    const keys = Array.from('abcdefgh').map((key) => `e/${key}`);
    await send(`PUT /v1/kv/e/a?lease=${lease}`, { body: 'v' });
    const puts = keys.map((key) => `PUT /v1/kv/${key}?lease=${lease}`);
    for (const line of [
      `GET /v1/leases/${lease}`,
      `POST /v1/leases/${lease}/keepalive`,
      `DELETE /v1/leases/${lease}`,
      ...puts,
    ]) {
      expect(await send(line, { as: 'bob' }), line).toMatchObject({ status: 403, code: 'forbidden' });
    }
    const ops = [{ op: 'put', key: 'e/z', value: 'v', lease }];
    expect((await send('POST /v1/batch', { as: 'bob', body: { ops } })).status).toBe(403);
    expect((await send('POST /v1/txn', { as: 'bob', body: { else: ops } })).status).toBe(403);
    const renewed = await send('POST /v1/leases/keepalive', {
      as: 'bob',
      body: { ids: [lease, own, 'nope', own] },
      schema: 'leaseRenewals',
    });
    expect(renewed.json['results']).toEqual([
      { id: lease, status: 403, code: 'forbidden' },
      { id: own, status: 200, ttlMs: 3_600_000 },
      { id: 'nope', status: 404, code: 'lease_not_found' },
      { id: own, status: 200, ttlMs: 3_600_000 },
    ]);
    expect((await send('GET /v1/leases', { as: 'bob' })).json).toMatchObject({ leases: [{ id: own }] });
    expect(await keysOf('e/')).toEqual(['e/a']);
    expect((await send(`DELETE /v1/leases/${lease}`, { as: 'admin' })).status).toBe(204);
    expect(await keysOf('e/')).toEqual([]);
  });

  it('lists leases in pages, each once', async () => {
    const granted = await Promise.all(Array.from({ length: 9 }, () => grant()));
    await send(`PUT /v1/kv/f?lease=${granted[0]}`, { body: 'v' });
    const listed: string[] = [];
    for (let cursor: unknown = ''; typeof cursor === 'string';) {
      const { json } = await send(`GET /v1/leases?limit=2${cursor && `&cursor=${cursor}`}`, { schema: 'leases' });
      listed.push(...(json['leases'] as { id: string }[]).map(({ id }) => id));
      cursor = json['cursor'];
    }
    expect(listed.toSorted()).toEqual(granted.toSorted());
  });

  it.each([
    ['POST /v1/leases', {}, 'invalid_request'],
    ['POST /v1/leases', { ttl: '999ms' }, 'invalid_ttl'],
    ['POST /v1/leases', { ttl: '25h' }, 'invalid_ttl'],
    ['POST /v1/leases', { ttl: 'soon' }, 'invalid_ttl'],
    ['POST /v1/leases', { ttl: 5, near: '' }, 'invalid_key'],
    ['POST /v1/leases?ttl=5', { ttl: 5 }, 'invalid_request'],
    ['POST /v1/leases/keepalive', { ids: Array<string>(1001).fill('1-1') }, 'invalid_request'],
    ['GET /v1/leases?limit=0', undefined, 'invalid_request'],
    ['GET /v1/leases?limit=many', undefined, 'invalid_request'],
    ['GET /v1/leases?cursor=x', undefined, 'invalid_request'],
    ['DELETE /v1/kv/k?lease=1-1', undefined, 'invalid_request'],
  ])('refuses %s', async (line, body, code) => {
    expect(await send(line, { body })).toMatchObject({ status: 400, code });
  });

  it('revokes all leases of a token by its id, also through the client', async () => {
    const { json } = await send('POST /v1/auth/tokens', { as: 'admin', body: { name: 'gone', roles: ['all'] } });
    const [owner, token] = [json['id'] as string, json['token'] as string];
    const [urls, tls] = [cluster.nodes.map(({ url }) => url), { ca: cluster.ca }];
    const [gone, admin] = [connect(urls, { tls, token }), connect(urls, { tls, token: tokens.admin })];
    onTestFinished(() => gone.close());
    onTestFinished(() => admin.close());
    for (const key of ['gone/1', 'gone/2'])
      await gone.set(key, 'v', { lease: (await gone.leases.grant({ ttl: '1h' })).id });
    await admin.auth.revokeToken(owner);
    expect((await send(`DELETE /v1/leases?owner=${owner}`)).code).toBe('forbidden');
    expect((await send('DELETE /v1/leases', { as: 'admin' })).code).toBe('invalid_request');
    await expect(admin.leases.revokeAll(token)).rejects.toMatchObject({ code: 'invalid_argument' });
    expect(await keysOf('gone/')).toHaveLength(2);
    await admin.leases.revokeAll(owner);
    expect(await keysOf('gone/')).toEqual([]);
    const again = await send(`DELETE /v1/leases?owner=${owner}`, { as: 'admin', schema: 'revokedLeases' });
    expect(again.json).toMatchObject({ revoked: 0 });
  });
}
