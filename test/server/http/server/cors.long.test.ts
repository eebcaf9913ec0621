/** A listed origin can use the data routes and no others. Nothing changes for an origin that is not listed. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { CreatedTokenBody } from '../../../../src/api/auth-schemas.ts';
import type { ErrorCode } from '../../../../src/api/errors.ts';
import { routes } from '../../../../src/server/http/application.ts';
import { expectJson, expectProblem } from '../expect-response.ts';
import { send, type Answer, type Call } from '../http-client.ts';
import { startFront, type Front } from '../start-front.ts';

const listed = 'https://app.test';
const config = { cors: { origins: ['https://first.test', listed] } };

/** Add a route here only if a web page may call it. */
const dataRoutes = new Set([
  ...['/v1/snapshots', '/v1/snapshots/renew', '/v1/snapshots/get'],
  ...['/v1/kv', '/v1/kv/', '/v1/kv64/', '/v1/count', '/v1/batch', '/v1/batches', '/v1/txn', '/v1/sessions'],
  ...['/v1/leases', '/v1/leases/', '/v1/leases/keepalive', '/v1/leases/{id}/keepalive', '/v1/locks', '/v1/locks/'],
  ...['/v1/watch', '/v1/watch/cursor', '/set', '/set/', '/put', '/get', '/get/', '/delete'],
]);
const keyRoutes = ['/v1/kv/', '/v1/kv64/'].map((path) => ({ path, methods: ['GET', 'HEAD', 'PUT', 'DELETE'] }));
/** The unknown parameter ends each request early, so that none starts a stream. */
const calls = [...routes, ...keyRoutes].flatMap(({ path, methods }) =>
  methods.map((method) => ({
    method,
    path: `${path.replace('{id}', '1').replace(/(?<=.)\/$/, '/YQ')}?unknown=1`,
    isData: dataRoutes.has(path),
  })),
);

function corsHeaders({ headers }: Answer): object {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith('access-control-')));
}

const readable = { 'access-control-allow-origin': listed, 'access-control-expose-headers': '*' };
const granted = {
  ...readable,
  'access-control-allow-methods': 'GET, HEAD, PUT, POST, DELETE',
  'access-control-allow-headers': 'Authorization, *',
  'access-control-max-age': '600',
};

function ask(front: Front, call: Call, origin = listed): Promise<Answer> {
  const headers = { Origin: origin, 'Sec-Fetch-Site': 'cross-site', Connection: 'keep-alive', ...call.headers };
  return send(front.baseUrl, { ...call, headers });
}

function preflight(front: Front, { method = 'GET', path, headers }: Call, origin = listed): Promise<Answer> {
  const asked = { 'Access-Control-Request-Method': method, ...headers };
  return ask(front, { method: 'OPTIONS', path, headers: asked }, origin);
}

describe.each([true, false])('fast path: %s', (fastPath) => {
  let front: Front;
  let admin: { readonly Authorization: string };
  beforeAll(async () => {
    front = await startFront({ limits: { fastPath }, config });
    const body = JSON.stringify({ name: 'root', roles: ['admin'] });
    const created = await send(front.baseUrl, { method: 'POST', path: '/v1/auth/tokens', body });
    admin = { Authorization: `Bearer ${(expectJson(created, 'createdToken') as CreatedTokenBody).token}` };
    expectJson(await send(front.baseUrl, { method: 'POST', path: '/v1/auth/enable', headers: admin }), 'authStatus');
  });
  afterAll(() => front.close());

  async function expectClosed(call: Call, origin: string): Promise<void> {
    const name = `${call.method} ${call.path} from ${origin}`;
    expect(corsHeaders(await preflight(front, call, origin)), name).toEqual({});
    const answer = await ask(front, { ...call, headers: admin }, origin);
    expect(corsHeaders(answer), name).toEqual({});
    if (call.method !== 'GET' && call.method !== 'HEAD') expectProblem(answer, 'cross_site_refused');
  }

  it('grants a preflight without a token for every data route, and then serves the request', async () => {
    for (const call of calls.filter(({ isData }) => isData)) {
      const asked = await preflight(front, call);
      expect([asked.status, corsHeaders(asked)], call.path).toEqual([204, granted]);
      const answer = await ask(front, { ...call, headers: admin });
      expect([answer.status, corsHeaders(answer)], call.path).toEqual([400, readable]);
    }
  });

  it.each(['/v1/txn/', '/v1/watch/?prefix=a/', '/v1/leases/keepalive/', '/v1/kv/a/b%2F?ttl=1'])(
    'grants a preflight for %s',
    async (path) => expect(corsHeaders(await preflight(front, { path }))).toEqual(granted),
  );

  it('grants access to a private network if the browser asks', async () => {
    const headers = { 'Access-Control-Request-Private-Network': 'true' };
    expect(corsHeaders(await preflight(front, { path: '/v1/kv/k', headers }))).toEqual({
      ...granted,
      'access-control-allow-private-network': 'true',
    });
    expect(corsHeaders(await preflight(front, { path: '/v1/kv/k', headers }, 'https://other.test'))).toEqual({});
  });

  it('lets the page read values and scans, which no cache may keep', async () => {
    expect((await ask(front, { method: 'PUT', path: '/v1/kv/k', headers: admin, body: 'v' })).status).toBe(201);
    for (const [path, accept, vary] of [
      ['/v1/kv/k', '*/*', 'Origin'],
      ['/v1/kv', '*/*', 'Accept, Origin'],
      ['/v1/kv', 'application/vnd.flotilla.page', 'Accept, Origin'],
      ['/v1/kv', 'application/x-ndjson', 'Accept, Origin'],
    ] as const) {
      const { status, headers } = await ask(front, { path, headers: { ...admin, Accept: accept } });
      expect({ status, ...headers }).toMatchObject({ status: 200, ...readable, vary, 'cache-control': 'no-store' });
    }
  });

  it('lets the page read errors, including those that precede routing', async () => {
    const refusals: [ErrorCode, Call][] = [
      ['unauthenticated', { method: 'PUT', path: '/v1/kv/k' }],
      ['key_not_found', { path: '/v1/kv/none', headers: admin }],
      ['precondition_failed', { method: 'PUT', path: '/v1/kv/none', headers: { ...admin, 'If-Match': '*' } }],
      ['wrong_cluster', { path: '/v1/kv/k', headers: { 'Flotilla-Cluster': 'other' } }],
      ['uri_too_long', { path: `/v1/kv/${'k'.repeat(9000)}` }],
    ];
    for (const [code, call] of refusals) {
      expect((await preflight(front, { path: call.path })).status).toBe(204);
      const answer = await ask(front, call);
      expectProblem(answer, code);
      expect(corsHeaders(answer)).toEqual(readable);
    }
  });

  it('keeps every other route closed, even with an admin token', async () => {
    for (const call of calls.filter(({ isData }) => !isData)) await expectClosed(call, listed);
    expectProblem(await ask(front, { path: '/v1/backup', headers: admin }), 'cross_site_refused');
  });

  it.each([
    '/v1/later',
    '/v1/watch/later',
    '/v1/leases/1/later',
    '/v1/kvx',
    '/settings',
    '/V1/TXN',
    '//v1/kv/k',
    '/v1/txn/../cluster/rebalance',
    '/v1/auth/roles/../../kv/k',
    '/v1/%6Bv/k',
    '/v1/cluster/rebalance?/v1/kv/k',
    '/v1/auth/roles/v1/kv/k',
    'http://db.test/v1/cluster/rebalance',
  ])('keeps %s closed', (path) => expectClosed({ method: 'POST', path }, listed));

  it.each(['../cluster', '%2e%2e/cluster', '..%2Fcluster', '..\\cluster'])('takes %s for a key', async (key) => {
    expectProblem(await ask(front, { path: `/v1/kv/${key}`, headers: admin }), 'key_not_found');
  });

  it('keeps the data routes closed to an origin that is not listed', async () => {
    const before = front.node.seen.length;
    for (const call of calls.filter(({ isData }) => isData)) await expectClosed(call, 'https://other.test');
    const similar = ['http://app.test', 'https://app.test:8443', 'https://app.test.other.test', 'https://a.app.test'];
    for (const origin of ['null', '', `${listed}, ${listed}`, ...similar]) {
      await expectClosed({ method: 'PUT', path: '/v1/kv/k' }, origin);
    }
    expect(front.node.seen).toHaveLength(before);
  });

  it('lists no origin by default', async () => {
    const plain = await startFront({ limits: { fastPath } });
    onTestFinished(() => plain.close());
    const put = { method: 'PUT', path: '/v1/kv/k' };
    expect(corsHeaders(await preflight(plain, put))).toEqual({});
    expectProblem(await ask(plain, put), 'cross_site_refused');
  });

  it('forwards the requests of a listed origin, and redirects others that ask for it', async () => {
    const open = await startFront({ limits: { fastPath }, config });
    onTestFinished(() => open.close());
    await ask(open, { method: 'PUT', path: '/v1/kv/k' });
    await ask(open, { path: '/v1/kv/k?route=redirect' });
    await ask(open, { method: 'POST', path: '/v1/txn', body: '{"then":[{"op":"put","key":"k","value":""}]}' });
    await ask(open, { path: '/v1/kv/k?route=redirect' }, 'https://other.test');
    expect(open.node.seen.map(({ options }) => options.route)).toEqual(['forward', 'forward', 'forward', 'redirect']);
  });

  it('grants a preflight while overloaded, so that the page can read the 429', async () => {
    const busy = await startFront({ limits: { fastPath, requestsMax: 1 }, config });
    onTestFinished(() => busy.close());
    const release = await new Promise<() => void>((held) => {
      busy.node.answerNext((_request, store) => new Promise((resolve) => held(() => resolve(store()))));
      ask(busy, { path: '/v1/kv/k' }).catch(() => undefined);
    });
    const put = { method: 'PUT', path: '/v1/kv/k' };
    expect((await preflight(busy, put)).status).toBe(204);
    const refused = await ask(busy, put);
    expectProblem(refused, 'overloaded');
    expect(corsHeaders(refused)).toEqual(readable);
    release();
  });
});
