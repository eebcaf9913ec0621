/** Every route and method of the route table, with every kind of bad token, through real nodes of every role. */
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { routeDescriptions } from '../../../src/api/openapi/document.ts';
import { newToken } from '../../../src/api/tokens.ts';
import { routes } from '../../../src/server/http/application.ts';
import { keyMethods } from '../../../src/server/http/routes/handlers.ts';
import { base64KeyPrefix, keyPrefix } from '../../../src/server/http/parse/key.ts';
import type { NodeRole } from '../../server/node/roles.ts';
import { startCluster, type Response, type SecureTestCluster, type TestNode } from '../../start-cluster.ts';

type Rule = 'public' | 'token' | 'monitor' | 'join' | 'backup' | 'admin';
/** `read` and `write` are the rule `token` plus that grant on the key. `contend` is both grants on a lock. */
type Need = Rule | 'read' | 'write' | 'contend';
type Sample = readonly [need: Need, request?: (key: string) => readonly [target: string, body?: unknown]];

const key64 = (key: string): string => Buffer.from(key).toString('base64url');
const read = (key: string): object => ({ op: 'get', key });

/** Independent of the route table, so that a changed rule must be confirmed here. */
const samples: Readonly<Record<string, Sample>> = {
  'GET /': ['public'],
  'GET /livez': ['public'],
  'GET /readyz': ['public'],
  'GET /docs': ['public'],
  'GET /assets/': ['public', () => ['/assets/swagger-ui.css']],
  'GET /openapi.json': ['public'],
  'GET /metrics': ['monitor'],
  'GET /dashboard': ['monitor'],
  'GET /v1/cluster': ['token'],
  'GET /v1/cluster/partitions': ['token'],
  'GET /v1/cluster/partitions/': ['monitor', () => ['/v1/cluster/partitions/1']],
  'GET /v1/cluster/operations': ['monitor'],
  'GET /v1/cluster/stats': ['monitor'],
  'GET /v1/cluster/top': ['admin'],
  'GET /v1/cluster/sizes': ['admin'],
  'GET /v1/cluster/changes': ['admin', (key) => [`/v1/cluster/changes?key=${key}`]],
  'GET /v1/cluster/history': ['monitor'],
  'GET /v1/cluster/events': ['monitor'],
  'GET /v1/cluster/upgrade': ['monitor'],
  'GET /v1/locate/': ['token', (key) => [`/v1/locate/${key}`]],
  'POST /v1/cluster/nodes': ['join', () => ['/v1/cluster/nodes?dry_run=true', {}]],
  'DELETE /v1/cluster/nodes/': ['admin', () => ['/v1/cluster/nodes/n3?dry_run=true']],
  'POST /v1/cluster/drains/{id}/cancel': ['admin', () => ['/v1/cluster/drains/n3/cancel?dry_run=true']],
  'POST /v1/cluster/stops/{id}/prepare': ['join', () => ['/v1/cluster/stops/n3/prepare']],
  'POST /v1/cluster/nodes/{id}/readmit': ['admin', () => ['/v1/cluster/nodes/n3/readmit?dry_run=true']],
  'GET /v1/cluster/certificates': ['monitor'],
  'POST /v1/cluster/certificates/revoke': [
    'admin',
    () => ['/v1/cluster/certificates/revoke?dry_run=true', { serial: 'AB' }],
  ],
  'POST /v1/cluster/rebalance': ['admin', () => ['/v1/cluster/rebalance?dry_run=true']],
  'PUT /v1/cluster/replicas': ['admin', () => ['/v1/cluster/replicas?dry_run=true', { factor: 3 }]],
  'POST /v1/cluster/upgrade/finalize': ['admin'],
  'GET /v1/backup': ['backup'],
  'POST /v1/backup/confirm': ['backup'],
  'POST /v1/cluster/partitions/{id}/leader': ['admin', () => ['/v1/cluster/partitions/99/leader', { nodeId: 'n1' }]],
  'POST /v1/cluster/splits/cancel': ['admin', () => ['/v1/cluster/splits/cancel?dry_run=true']],
  'POST /v1/cluster/partitions/{id}/split': ['admin', () => ['/v1/cluster/partitions/1/split?dry_run=true']],
  // It has no body, because the role must be checked before the body is.
  'PUT /v1/cluster/partitions': ['admin'],
  'POST /v1/restore': ['admin'],
  'DELETE /v1/restore': ['admin'],
  'GET /v1/auth': ['monitor'],
  'GET /v1/auth/self': ['token'],
  'POST /v1/auth/enable': ['admin'],
  'GET /v1/auth/roles': ['admin'],
  'GET /v1/auth/roles/': ['admin', () => ['/v1/auth/roles/admin']],
  'PUT /v1/auth/roles/': ['admin', () => ['/v1/auth/roles/spare', {}]],
  'DELETE /v1/auth/roles/': ['admin', () => ['/v1/auth/roles/spare']],
  'GET /v1/auth/tokens': ['admin'],
  'POST /v1/auth/tokens': ['admin', () => ['/v1/auth/tokens', { name: 'spare', roles: ['monitor'] }]],
  'GET /v1/auth/tokens/': ['admin', () => ['/v1/auth/tokens/0123456789abcdef']],
  'DELETE /v1/auth/tokens/': ['admin', () => ['/v1/auth/tokens/0123456789abcdef']],
  'POST /v1/auth/tokens/{id}/rotate': ['admin', () => ['/v1/auth/tokens/0123456789abcdef/rotate']],
  'PUT /v1/auth/limits/': ['admin', () => ['/v1/auth/limits/0123456789abcdef', { rate: 1 }]],
  'DELETE /v1/auth/limits/': ['admin', () => ['/v1/auth/limits/0123456789abcdef']],
  'GET /v1/kv/': ['read', (key) => [`/v1/kv/${key}`]],
  'PUT /v1/kv/': ['write', (key) => [`/v1/kv/${key}`, 'v']],
  'DELETE /v1/kv/': ['write', (key) => [`/v1/kv/${key}`]],
  'GET /v1/kv64/': ['read', (key) => [`/v1/kv64/${key64(key)}`]],
  'PUT /v1/kv64/': ['write', (key) => [`/v1/kv64/${key64(key)}`, 'v']],
  'DELETE /v1/kv64/': ['write', (key) => [`/v1/kv64/${key64(key)}`]],
  'GET /v1/kv': ['read', (key) => [`/v1/kv?prefix=${key}`]],
  'GET /v1/count': ['read', (key) => [`/v1/count?prefix=${key}`]],
  'POST /v1/snapshots': ['read', (key) => [`/v1/snapshots?prefix=${key}`]],
  // `snapshots.long.test.ts` has the grants that a valid id needs.
  'DELETE /v1/snapshots': ['token', () => ['/v1/snapshots?snapshot=x']],
  'POST /v1/snapshots/renew': ['token', () => ['/v1/snapshots/renew?snapshot=x']],
  'POST /v1/snapshots/get': ['read', (key) => ['/v1/snapshots/get?snapshot=x', { keys: [{ key }] }]],
  'DELETE /v1/kv': ['write', (key) => [`/v1/kv?prefix=${key}&confirm=${key}`]],
  'POST /v1/batch': ['read', (key) => ['/v1/batch', { ops: [read(key)] }]],
  'POST /v1/batches': ['read', (key) => ['/v1/batches', { batches: [{ ops: [read(key)] }] }]],
  'POST /v1/sessions': ['token'],
  'GET /v1/leases': ['token'],
  'POST /v1/leases': ['token', () => ['/v1/leases', { ttl: 1 }]],
  'DELETE /v1/leases': ['token'],
  'POST /v1/leases/keepalive': ['token', () => ['/v1/leases/keepalive', { ids: ['1-1'] }]],
  'POST /v1/leases/{id}/keepalive': ['token', () => ['/v1/leases/1-1/keepalive']],
  'GET /v1/leases/': ['token', () => ['/v1/leases/1-1']],
  'DELETE /v1/leases/': ['token', () => ['/v1/leases/1-1']],
  'GET /v1/locks': ['read', (key) => [`/v1/locks?prefix=${key}`]],
  'GET /v1/locks/': ['read', (key) => [`/v1/locks/${key}`]],
  'POST /v1/locks/': ['contend', (key) => [`/v1/locks/${key}`, { ttl: 1, wait: 0 }]],
  'DELETE /v1/locks/': ['write', (key) => [`/v1/locks/${key}?lease=1-1`]],
  'POST /v1/txn': ['read', (key) => ['/v1/txn', { then: [read(key)] }]],
  'GET /v1/watch': ['read', (key) => [`/v1/watch?key=${key}`]],
  'GET /v1/watch/cursor': ['read', (key) => [`/v1/watch/cursor?key=${key}`]],
  'GET /set': ['write', (key) => [`/set?key=${key}&value=v`]],
  'POST /set': ['write', (key) => ['/set', { key, value: 'v' }]],
  'PUT /put': ['write', (key) => ['/put', { key, value: 'v' }]],
  'POST /set/': ['write', (key) => [`/set/${key}/v`]],
  'GET /get': ['read', (key) => [`/get?key=${key}`]],
  'GET /get/': ['read', (key) => [`/get/key=${key}`]],
  'DELETE /delete': ['write', (key) => [`/delete?key=${key}`]],
};

const keyRoutes = [keyPrefix, base64KeyPrefix].map((path) => {
  return { path, access: 'token' as const, methods: keyMethods.split(', ') };
});
const table = [...routes, ...keyRoutes].flatMap(({ path, access, methods }) =>
  methods.map((method) => {
    const rule = typeof access === 'string' ? access : access(method);
    // `status` is any token, too. It differs only while the node cannot confirm its policy.
    return {
      path,
      access: rule === 'status' ? 'token' : rule,
      method,
      name: `${method === 'HEAD' ? 'GET' : method} ${path}`,
    };
  }),
);

/** Each token has one of these roles. `other` may read and write a neighbouring prefix. */
const roles = ['admin', 'monitor', 'join', 'backup', 'read', 'write', 'contend', 'other'] as const;
const tokens = new Map<string, string>();
const badTokens: Record<string, string | null> = { no: null, malformed: 'secret', wrong: newToken() };
const withoutFastPath = 'n2';
let cluster: SecureTestCluster;

async function createToken(role: string, ttl?: string): Promise<{ id: string; token: string }> {
  const body = JSON.stringify({ name: role, roles: [role], ttl });
  const response = await cluster.request('POST', '/v1/auth/tokens', { body });
  expect(response.status).toBe(201);
  return response.json() as { id: string; token: string };
}

beforeAll(async () => {
  const environment = (nodeId: string) => ({ FLOTILLA_LIMITS_FAST_PATH: String(nodeId !== withoutFastPath) });
  cluster = await startCluster({ secure: true, nodes: 4, replicationFactor: 3, partitions: 1, environment });
  const lead = () => cluster.request('POST', '/v1/cluster/partitions/1/leader', { body: '{"nodeId":"n1"}' });
  await vi.waitFor(async () => expect((await lead()).status).toBe(200), 60_000);
  const locks = ['locks/{in-'];
  const grants = {
    read: { read: ['in-', ...locks] },
    write: { write: ['in-', ...locks] },
    contend: { read: locks, write: locks },
    other: { read: ['in.'], write: ['in.'] },
  };
  for (const [name, grant] of Object.entries(grants)) {
    await cluster.request('PUT', `/v1/auth/roles/${name}`, { body: JSON.stringify(grant) });
  }
  for (const role of roles) tokens.set(role, (await createToken(role)).token);
  const revoked = await createToken('admin');
  await cluster.request('DELETE', `/v1/auth/tokens/${revoked.id}`);
  badTokens['revoked'] = revoked.token;
});

afterAll(() => cluster.close());

/** The node's role in the only partition. */
async function roleOf({ nodeId }: TestNode): Promise<NodeRole> {
  const response = await cluster.request('GET', '/v1/cluster/partitions/1');
  const { leader, replicas } = response.json() as { leader: string; replicas: { nodeId: string }[] };
  if (leader === nodeId) return 'the leader';
  return replicas.some((replica) => replica.nodeId === nodeId) ? 'a follower' : 'a node without a replica';
}

/** `/v1/batches` reports a forbidden batch in that batch's line. */
function statusOf(response: Response): number {
  const isLines = response.headers['content-type'] === 'application/x-ndjson';
  return (isLines ? (response.json() as { error?: { status: number } }).error?.status : undefined) ?? response.status;
}

it('has a sample for each route and method, whose rule the route and its OpenAPI description declare', () => {
  expect([...new Set(table.map(({ name }) => name))].toSorted()).toEqual(Object.keys(samples).toSorted());
  const described = routeDescriptions.flatMap(({ path, operations }) =>
    Object.entries(operations).map(([method, { access = 'token' }]) => ({ path, method, access })),
  );
  for (const { name, path, method, access } of table.filter((route) => route.method !== 'HEAD')) {
    const [need] = samples[name] ?? [];
    expect(access, name).toBe(need === 'read' || need === 'write' || need === 'contend' ? 'token' : need);
    const isSame = (other: string): boolean =>
      other === path || other.replace(/(key=)?\{[^/]*(\/\{value)?\}$/, '') === path;
    const description = described.find((one) => one.method === method.toLowerCase() && isSame(one.path));
    expect(description?.access, name).toBe(access);
  }
});

/** The routes for which it matters whether the node leads partition 1. */
const partitionRoutes = table.filter(
  ({ name, path }) =>
    ['read', 'write', 'contend'].includes(samples[name]?.[0] ?? '') ||
    /^\/v1\/(leases|sessions|cluster\/partitions\/)/.test(path),
);

/** Every other route also meets each role, both settings of the fast path, and both values of `Flotilla-Route`. */
const ways = [
  { nodeId: 'n1', role: 'the leader', way: 'redirect', checked: table },
  { nodeId: 'n4', role: 'a follower', way: 'redirect', checked: partitionRoutes },
  { nodeId: withoutFastPath, role: 'a follower', way: 'forward', checked: table },
  { nodeId: 'n3', role: 'a node without a replica', way: 'forward', checked: table },
  { nodeId: 'n3', role: 'a node without a replica', way: 'redirect', checked: partitionRoutes },
];

describe.each(ways)('through $nodeId, $role, with $way', ({ nodeId, role: nodeRole, way, checked }) => {
  const key = 'in-1';
  const headers = { 'Flotilla-Route': way };
  let node: TestNode;

  beforeAll(async () => {
    node = cluster.nodes.find((one) => one.nodeId === nodeId) as TestNode;
    // This node may not have heard of the new leader yet.
    await vi.waitUntil(async () => (await cluster.request('GET', '/readyz', { node })).status === 200, 60_000);
    await expectRole();
  });
  afterEach(expectRole);

  function expectRole(): Promise<void> {
    return vi.waitFor(async () => expect(await roleOf(node)).toBe(nodeRole), 60_000);
  }

  function send({ name, path, method }: (typeof table)[number], token: string | null): Promise<Response> {
    const [target, body] = samples[name]?.[1]?.(key) ?? [path];
    return cluster.request(method, target, {
      node,
      token,
      headers,
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
  }

  it('refuses no, a malformed, a wrong, a revoked and an expired token on all but the public routes', async () => {
    // Created last, because creating a token drops the expired ones.
    const expired = (await createToken('admin', '1ms')).token;
    const self = () => cluster.request('GET', '/v1/auth/self', { node, token: expired });
    await vi.waitFor(async () => expect((await self()).text()).toContain('has expired'), 60_000);
    for (const route of checked) {
      for (const [kind, token] of Object.entries({ ...badTokens, expired })) {
        const { status, headers } = await send(route, token);
        const expected = route.access === 'public' ? [200, undefined] : [401, 'Bearer realm="flotilla"'];
        expect([status, headers['www-authenticate']], `${route.method} ${route.path}, ${kind} token`).toEqual(expected);
      }
    }
  });

  it('refuses each role that is too narrow, and no other', async () => {
    for (const route of checked) {
      const [need] = samples[route.name] ?? [];
      for (const role of roles) {
        const isAllowed =
          need === 'public' ||
          (need === 'token' && !(role === 'backup' && route.path.startsWith('/v1/leases'))) ||
          role === 'admin' ||
          role === need ||
          (role === 'backup' && route.name === 'POST /v1/snapshots') ||
          (role === 'contend' && route.path.startsWith('/v1/locks'));
        // An open watch never ends. /v1/watch/cursor starts one through the same call.
        if (isAllowed && route.path === '/v1/watch') continue;
        const status = statusOf(await send(route, tokens.get(role) ?? null));
        const label = `${route.method} ${route.path}, role ${role}`;
        if (isAllowed) expect([401, 403], label).not.toContain(status);
        else expect(status, label).toBe(403);
      }
    }
  });

  it("refuses another token's lease", async () => {
    const as = (role: string, method: string, path: string, body = '') =>
      cluster.request(method, path, { node, headers, token: tokens.get(role) ?? null, ...(body !== '' && { body }) });
    const { id } = (await as('other', 'POST', '/v1/leases', '{"ttl":"1h"}')).json() as { id: string };
    for (const [method, path, body] of [
      ['GET', `/v1/leases/${id}`],
      ['POST', `/v1/leases/${id}/keepalive`],
      ['DELETE', `/v1/leases/${id}`],
      ['PUT', `/v1/kv/${key}?lease=${id}`, 'v'],
    ] as const) {
      expect((await as('write', method, path, body)).json(), path).toMatchObject({
        code: 'forbidden',
        detail: expect.stringContaining('belongs to another token') as string,
      });
    }
    expect((await as('other', 'DELETE', `/v1/leases/${id}`)).status).toBe(204);
  });
});

it('requires a token before it says that a route or a method does not exist', async () => {
  for (const [method, path] of [
    ['GET', '/v1/nothing'],
    ['PATCH', '/v1/kv/a'],
    ['POST', '/metrics'],
    ['GET', '/metrics/'],
    ['GET', '/v1/auth/tokens/'],
  ] as const) {
    expect((await cluster.request(method, path, { token: null })).status, path).toBe(401);
  }
});

it('shows key counts and sizes only to monitors', async () => {
  const partitions = async (role: string): Promise<string> =>
    (await cluster.request('GET', '/v1/cluster/partitions', { token: tokens.get(role) ?? null })).text();
  expect(await partitions('monitor')).toMatch(/"keys".*"bytes"/);
  expect(await partitions('read')).toMatch(/"range".*"leader"/);
  expect(await partitions('read')).not.toMatch(/"keys"|"bytes"/);
});

it('keeps every token out of the logs, the metrics and the token list', async () => {
  const texts = [
    ...cluster.nodes.map((node) => node.stderr()),
    (await cluster.request('GET', '/metrics')).text(),
    (await cluster.request('GET', '/v1/auth/tokens')).text(),
  ].join('\n');
  expect(texts).toContain('"action":"token.create"');
  expect(texts).not.toMatch(/flt_[\w-]{20}|[0-9a-f]{64}/);
});
