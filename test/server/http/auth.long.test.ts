/** The /v1/auth routes, and that nothing outside a grant leaks through any other route. */
import { Agent } from 'node:http';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { CreatedTokenBody } from '../../../src/api/auth-schemas.ts';
import { sessionKey } from '../../../src/api/session-keys.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { newToken } from '../../../src/api/tokens.ts';
import { formatScanCursor } from '../../../src/server/service/scan/cursor.ts';
import { prefixEnd } from '../../../src/base/bytes.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { send, type Answer, type Call } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

let front: Front;
let admin: string;
let logged: object[];

type Extra = Pick<Call, 'headers' | 'agent'> & { readonly body?: unknown };

function as(token: string | undefined, request: string, { body, headers, agent }: Extra = {}): Promise<Answer> {
  const [method = '', path = ''] = request.split(' ');
  return send(front.baseUrl, {
    method,
    path,
    headers: { ...(token !== undefined && { Authorization: `Bearer ${token}` }), ...headers },
    ...(agent && { agent }),
    ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });
}

async function createToken(body: object, by: string | undefined = admin): Promise<CreatedTokenBody> {
  return expectJson(await as(by, 'POST /v1/auth/tokens', { body }), 'createdToken') as CreatedTokenBody;
}

async function tokenWith(grants: object, name = 'app'): Promise<CreatedTokenBody> {
  expectJson(await as(admin, `PUT /v1/auth/roles/${name}`, { body: grants }), 'role');
  return createToken({ name, roles: [name] });
}

beforeEach(async () => {
  // The audit log reports suppressed lines a second later, perhaps during another test, so each node has its own list.
  const lines: object[] = [];
  logged = lines;
  const log = (fields: object | string): void => void lines.push(fields as object);
  front = await startFront({ logger: { ...silentLogger, info: log, warn: log }, limits: { slowRequestMs: 0 } });
  admin = (await createToken({ name: 'root', roles: ['admin'] }, 'none')).token;
  expectJson(await as(admin, 'POST /v1/auth/enable'), 'authStatus');
});

afterEach(() => front.close());

describe('roles and tokens', () => {
  it('are created, read, listed and deleted', async () => {
    const body = { read: ['a/', 'a/', ''], writeBase64: ['/w==', 'Yi8='] };
    const role = { name: 'r', builtIn: false, read: ['a/', ''], write: ['b/'], writeBase64: ['/w=='] };
    const statuses = [
      await as(admin, 'PUT /v1/auth/roles/r', { body }),
      await as(admin, 'PUT /v1/auth/roles/r', { body }),
    ];
    expect(statuses.map(({ status }) => status)).toEqual([201, 200]);
    expect(expectJson(await as(admin, 'GET /v1/auth/roles/r'), 'role')).toEqual(role);
    expect(expectJson(await as(admin, 'GET /v1/auth/roles'), 'roles')).toMatchObject({
      roles: [{ name: 'admin', builtIn: true }, { name: 'monitor' }, { name: 'join' }, { name: 'backup' }, role],
    });

    const { token, ...listed } = await createToken({ name: 'nightly job', roles: ['r', 'monitor'], ttl: '1d' });
    expect(listed).toMatchObject({ createdAt: '2026-01-01T00:00:00.000Z', expiresAt: '2026-01-02T00:00:00.000Z' });
    expect(expectJson(await as(admin, `GET /v1/auth/tokens/${listed.id}`), 'token')).toEqual(listed);
    expect(expectJson(await as(admin, 'GET /v1/auth/tokens'), 'tokens')).toMatchObject({
      tokens: [{ name: 'root' }, listed],
    });
    expect(expectJson(await as(token, 'GET /v1/auth/self'), 'self')).toMatchObject({
      ...{ id: listed.id, name: 'nightly job', roles: ['r', 'monitor'], required: true },
      ...{ read: role.read, write: role.write, writeBase64: role.writeBase64 },
    });
    expect((await as(token, 'PUT /v1/kv64/_wA', { body: 'v' })).status).toBe(201);

    expectJson(await as(admin, 'DELETE /v1/auth/roles/r'), 'deletedRole');
    expectProblem(await as(token, 'GET /v1/kv/a/1'), 'forbidden');
    expectJson(await as(admin, `DELETE /v1/auth/tokens/${listed.id}`), 'deletedToken');
    expectProblem(await as(token, 'GET /v1/auth/self'), 'unauthenticated');
    expectProblem(await as(admin, `GET /v1/auth/tokens/${listed.id}`), 'not_found');
    expectProblem(await as(admin, 'GET /v1/auth/roles/r'), 'not_found');
  });

  it('refuse bad input, change nothing, and never repeat a token that was sent in the wrong place', async () => {
    const before = front.node.auth.policy;
    const stray = newToken();
    const cases = [
      ['PUT /v1/auth/roles/r', { read: 'a/' }, 'invalid_request'],
      ['PUT /v1/auth/roles/r', { reads: ['a/'] }, 'invalid_request'],
      ['PUT /v1/auth/roles/r', { readBase64: ['!'] }, 'invalid_request'],
      ['PUT /v1/auth/roles/r', '{"read":["\\ud800"]}', 'invalid_request'],
      ['PUT /v1/auth/roles/r', { read: Array(200).fill('a'), write: Array(57).fill('a') }, 'invalid_request'],
      ['PUT /v1/auth/roles/r', { read: ['a'.repeat(5000)] }, 'invalid_key'],
      ['PUT /v1/auth/roles/r?force=true', {}, 'invalid_request'],
      ['PUT /v1/auth/roles/a%2Fb', {}, 'invalid_request'],
      [`PUT /v1/auth/roles/${stray}`, {}, 'invalid_request'],
      ['PUT /v1/auth/roles/admin', {}, 'change_refused'],
      ['DELETE /v1/auth/roles/monitor', undefined, 'change_refused'],
      [`DELETE /v1/auth/roles/${stray}`, undefined, 'not_found'],
      ['POST /v1/auth/tokens', { name: 't', roles: [] }, 'invalid_request'],
      ['POST /v1/auth/tokens', { name: 't', roles: ['absent'] }, 'invalid_request'],
      ['POST /v1/auth/tokens', { name: 't', roles: [stray] }, 'invalid_request'],
      ['POST /v1/auth/tokens', { name: stray, roles: ['join'] }, 'invalid_request'],
      ['POST /v1/auth/tokens', { name: 'a\u001b[2J', roles: ['join'] }, 'invalid_request'],
      ['POST /v1/auth/tokens', { name: 't', roles: ['join'], ttl: 0 }, 'invalid_ttl'],
      ['POST /v1/auth/tokens', { name: 't', roles: ['join'], ttl: stray }, 'invalid_ttl'],
      [`DELETE /v1/auth/tokens/${stray}`, undefined, 'not_found'],
    ] as const;
    for (const [request, body, code] of cases) logged.push(expectProblem(await as(admin, request, { body }), code));
    expect(front.node.auth.policy).toBe(before);
    expect(JSON.stringify(logged)).not.toContain(stray.slice(4, 20));
  });

  it('keep the last admin token unless forced', async () => {
    const { id } = expectJson(await as(admin, 'GET /v1/auth/self'), 'self') as { id: string };
    expectProblem(await as(admin, `DELETE /v1/auth/tokens/${id}`), 'change_refused');
    expectJson(await as(admin, `DELETE /v1/auth/tokens/${id}?force=true`), 'deletedToken');
    expectProblem(await as(admin, 'GET /v1/cluster'), 'unauthenticated');
  });
});

describe('the Authorization header', () => {
  it('counts for its own request only, on a connection that is reused', async () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const { id, token } = await tokenWith({ read: ['a/'] });
    const statuses = [];
    for (const one of [admin, undefined, token, admin, token])
      statuses.push((await as(one, 'GET /v1/kv/b', { agent })).status);
    await as(admin, `DELETE /v1/auth/tokens/${id}`);
    statuses.push((await as(token, 'GET /v1/kv/b', { agent })).status);
    agent.destroy();
    expect(statuses).toEqual([404, 401, 403, 404, 403, 401]);
  });

  it('has a scheme of any letter case', async () => {
    const headers = { Authorization: `bEARER  ${admin}` };
    expect((await as(undefined, 'GET /v1/cluster', { headers })).status).toBe(200);
  });

  it('is checked before the body has arrived', async () => {
    for (const request of ['PUT /v1/kv/a', 'POST /v1/batch']) {
      expectProblem(await as(undefined, request, { headers: { 'Content-Length': '500000' } }), 'unauthenticated');
    }
  });

  it('is ignored by an open node, except by /v1/auth/self', async () => {
    front.node.auth.required = false;
    expect((await as(newToken(), 'PUT /v1/kv/a', { body: 'v' })).status).toBe(201);
    expectProblem(await as(newToken(), 'GET /v1/auth/self'), 'unauthenticated');
    expect(expectJson(await as(undefined, 'GET /v1/auth/self'), 'self')).toMatchObject({ id: null, required: false });
  });
});

describe('a token for the prefix b/', () => {
  const all = { read: ['b/'], write: ['b/'] };
  const key64 = Buffer.from('c/1').toString('base64url');
  const get = (key: string) => ({ op: 'get', key });
  const own = { op: 'put', key: 'b/1', value: 'changed' };
  /** The digest in a cursor is no secret, so a client can name any key in it. */
  const cursorAt = (key: string, reverse: boolean): string => {
    const from = Buffer.from('b/');
    return formatScanCursor({ from, to: prefixEnd(from), reverse, keysOnly: false }, Buffer.from(key));
  };

  beforeEach(async () => {
    for (const key of ['a/1', 'b/1', 'b/2', 'c/1']) await as(admin, `PUT /v1/kv/${key}`, { body: key });
    front.node.seen.length = 0;
  });

  it('cannot leave the range of a scan with a forged cursor, nor can any other token', async () => {
    for (const token of [(await tokenWith(all)).token, admin]) {
      for (const query of [`cursor=${cursorAt('a', false)}`, `reverse=true&cursor=${cursorAt('d', true)}`]) {
        expectProblem(await as(token, `GET /v1/kv?prefix=b/&${query}`), 'invalid_request');
      }
    }
    expect(front.node.seen).toEqual([]);
  });

  it('is refused whatever reaches beyond it, before anything is sent', async () => {
    const { token } = await tokenWith(all);
    const requests: readonly (readonly [string, unknown?])[] = [
      ['GET /v1/kv/b'],
      ['GET /v1/kv/b0'],
      ['GET /v1/kv/%63/1?consistency=stale'],
      [`GET /v1/kv64/${key64}`],
      [`DELETE /v1/kv64/${key64}`],
      ['GET /get?key=c/1'],
      ['GET /get/key=c/1'],
      ['GET /set?key=c/1&value=v'],
      ['POST /set', { keyBase64: 'Yy8x', value: 'v' }],
      ['GET /v1/kv'],
      ['GET /v1/kv?prefix=b'],
      ['GET /v1/kv?start=b/'],
      ['GET /v1/kv?start=b/&end=c/2&keys_only=true'],
      ['GET /v1/kv?end=b/9&reverse=true'],
      ['GET /v1/count'],
      ['GET /v1/count?prefix=b'],
      ['GET /v1/count?start=b/&end=c/2'],
      ['DELETE /v1/kv?prefix=b&confirm=b'],
      ['GET /v1/watch?prefix=b'],
      ['GET /v1/watch?prefix=&initial=true'],
      ['GET /v1/watch/cursor?key=c/1'],
      ['POST /v1/batch', { ops: [own, get('c/1')] }],
      ['POST /v1/txn', { compare: [{ key: 'c/1', value: 'c/1' }], then: [own] }],
      ['POST /v1/txn', { compare: [{ key: 'b/1', exists: true }], then: [own], else: [get('c/1')] }],
      ['POST /v1/txn', { compare: [{ key: 'b/1', exists: false }], then: [get('c/1')], else: [own] }],
    ];
    for (const [request, body] of requests) {
      const answer = await as(token, request, { body });
      expect(answer.status, request).toBe(403);
    }
    expect([front.node.seen, front.node.watches]).toEqual([[], []]);
  });

  it('scans it in both directions and by pages', async () => {
    const { token } = await tokenWith(all);
    const page = async (query: string) =>
      expectJson(await as(token, `GET /v1/kv?${query}`), 'scan') as { cursor?: string };
    const first = await page('prefix=b/&reverse=true&limit=1');
    expect(first).toMatchObject({ items: [{ key: 'b/2' }] });
    expect(await page(`prefix=b/&reverse=true&cursor=${first.cursor}`)).toMatchObject({ items: [{ key: 'b/1' }] });
    expect(await page('start=b/2&end=b0')).toMatchObject({ items: [{ key: 'b/2' }] });
  });

  it('needs read access for every write that shows the state of its key', async () => {
    const { token } = await tokenWith({ write: ['b/'] });
    const batch = (op: object): Extra => ({ body: { ops: [{ key: 'b/1', ...op }] } });
    for (const [request, extra] of [
      ['GET /v1/kv/b/1', {}],
      ['PUT /v1/kv/b/1', { headers: { 'If-None-Match': '*' } }],
      ['PUT /v1/kv/b/1?keep_ttl=true', {}],
      ['DELETE /v1/kv/b/1', { headers: { 'If-Match': '"1-1"' } }],
      ['GET /set?key=b/1&value=v', { headers: { 'If-Match': '*' } }],
      ['POST /v1/batch', batch({ op: 'increment', by: 0 })],
      ['POST /v1/batch', batch({ op: 'touch', ttl: 60 })],
    ] as const) {
      expect((await as(token, request, extra)).status, request).toBe(403);
    }
    expect((await as(token, 'PUT /v1/kv/b/1', { body: 'v' })).status).toBe(200);
    expect((await as(token, 'DELETE /v1/kv?prefix=b/&confirm=b/')).status).toBe(200);
  });

  it.each(['plain', 'session'])('shares no idempotency record of a %s key with another token', async (kind) => {
    const { token } = await tokenWith(all);
    const session = (await as(token, 'POST /v1/sessions')).body.toString();
    const id = (JSON.parse(session) as { id: string }).id;
    const requests = [
      ['PUT /v1/kv/b/3', 'v'],
      ['POST /v1/batch', { ops: [{ op: 'increment', key: 'b/4' }] }],
      ['POST /v1/txn', { then: [{ op: 'increment', key: 'b/5' }] }],
    ] as const;
    for (const [index, [request, body]] of requests.entries()) {
      const headers = { 'Idempotency-Key': kind === 'plain' ? `key${index}` : sessionKey(id, index, 1) };
      const bodies = [];
      for (const one of [admin, admin, token, token])
        bodies.push((await as(one, request, { body, headers })).body.toString());
      expect(bodies, request).toEqual([bodies[0], bodies[0], bodies[2], bodies[2]]);
      expect(bodies.join(), request).not.toContain('"code"');
      expect(bodies[2], request).not.toBe(bodies[0]);
    }
  });

  it('is refused the replay of its own request once it has lost the grant', async () => {
    const { token } = await tokenWith(all);
    const request = { body: { then: [get('b/2'), own] }, headers: { 'Idempotency-Key': 'once' } };
    expect((await as(token, 'POST /v1/txn', request)).status).toBe(200);
    await as(admin, 'PUT /v1/auth/roles/app', { body: { write: ['b/'] } });
    expectProblem(await as(token, 'POST /v1/txn', request), 'forbidden');
  });

  /** Revokes the token while the node waits for the next request to a partition. */
  function revokeDuringNextRead(id: string): void {
    front.node.answerNext(async (_, store) => {
      await as(admin, `DELETE /v1/auth/tokens/${id}`);
      return store();
    });
  }

  it('gets no more of a streamed scan once it is revoked', async () => {
    const { id, token } = await tokenWith(all);
    revokeDuringNextRead(id);
    const { body } = await as(token, 'GET /v1/kv?prefix=b/', { headers: { Accept: 'application/x-ndjson' } });
    expect(JSON.parse(body.toString())).toMatchObject({ end: false, count: 0, error: { code: 'unauthenticated' } });
  });

  it('stops a prefix delete at the next step once it is revoked', async () => {
    const { id, token } = await tokenWith(all);
    const ops = Array.from({ length: 600 }, (_, index) => ({ op: 'put', key: `b/x${index}`, value: '' }));
    await as(admin, 'POST /v1/batch', { body: { ops } });
    revokeDuringNextRead(id);
    const { detail } = expectProblem(await as(token, 'DELETE /v1/kv?prefix=b/&confirm=b/'), 'outcome_unknown');
    expect(detail).toMatch(/^500 keys were removed.*revoked/);
  });

  it('has its watch ended with the reason, even if it is revoked while the watch starts', async () => {
    const { id, token } = await tokenWith(all);
    const watch = front.node.watch.bind(front.node);
    front.node.watch = async (call) => {
      await as(admin, `DELETE /v1/auth/tokens/${id}`);
      return watch(call);
    };
    const { body } = await as(token, 'GET /v1/watch?prefix=b/', { headers: { Accept: 'application/x-ndjson' } });
    expect(JSON.parse(body.toString())).toMatchObject({ event: 'end', data: { code: 'unauthenticated' } });
    expect(front.node.watchesClosed).toBeGreaterThan(0);
  });
});

it('audits changes and refusals with the token and address, and without keys', async () => {
  logged.length = 0;
  const { id, token } = await tokenWith({ read: ['a/'] });
  await as(token, 'GET /v1/kv/private');
  await as(token, 'GET /metrics');
  await as(undefined, 'GET /v1/kv/private');
  await as(admin, 'POST /v1/cluster/rebalance?dry_run=true');
  await as(admin, 'DELETE /v1/cluster/nodes/n3');
  const address = '127.0.0.1';
  const byAdmin = {
    audit: 'change',
    outcome: 'done',
    tokenId: expect.any(String) as unknown,
    tokenName: 'root',
    address,
  };
  expect(logged).toEqual([
    { ...byAdmin, action: 'role.put', target: 'app', read: ['a/'], write: [] },
    { ...byAdmin, action: 'token.create', target: id, name: 'app', roles: ['app'] },
    { audit: 'forbidden', action: 'read', tokenId: id, tokenName: 'app', address },
    { audit: 'forbidden', action: '/metrics', tokenId: id, tokenName: 'app', address },
    { audit: 'unauthenticated', action: '/v1/kv/', address },
    { ...byAdmin, action: 'node.remove', target: 'n3' },
  ]);
});
