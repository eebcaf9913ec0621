/** Go and Python write an unset field as null, and an unset parameter as `name=`. */
import { Ajv } from 'ajv';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { omittedIfEmpty } from '../../../src/api/empty-parameters.ts';
import { openApiDocument } from '../../../src/api/openapi/document.ts';
import { requestSchemas, type RequestBodies } from '../../../src/api/schemas.ts';
import { parseJson } from '../../../src/server/http/parse/json-body.ts';
import { expectProblem } from './expect-response.ts';
import { del, get, put, startServer } from './json-requests.ts';

const { components } = openApiDocument() as { components: Record<'schemas' | 'parameters', Record<string, object>> };

/** The fields, and null for some of the `optional` ones that they lack. */
function withNulls(fields: object, optional: string): fc.Arbitrary<object> {
  return fc
    .subarray(optional.split(' '))
    .map((names) => ({ ...Object.fromEntries(names.map((name) => [name, null])), ...fields }));
}

const listOf = (...items: fc.Arbitrary<object>[]) => fc.array(fc.oneof(...items), { minLength: 1, maxLength: 3 });
const operations = listOf(
  withNulls(get('k'), 'keyBase64'),
  withNulls({ op: 'delete', keyBase64: 'YQ==' }, 'key'),
  withNulls(put('k', ''), 'keyBase64 valueBase64 ttl keepTtl lease keepLease contentType'),
  withNulls({ op: 'increment', key: 'k' }, 'by ttl keepLease'),
  withNulls({ op: 'touch', key: 'k', ttl: 1, ifMatch: '*' }, 'ifNoneMatch'),
);
const comparisons = listOf(
  ...[{ exists: false }, { revision: 0 }, { etag: '"1-1"' }, { value: '' }, { valueBase64: '' }].map((condition) =>
    withNulls({ key: 'k', ...condition }, 'keyBase64 exists revision etag value valueBase64'),
  ),
);
const transaction = fc
  .record({ compare: comparisons, then: operations, else: operations }, { requiredKeys: [] })
  .chain((fields) => withNulls(fields, 'compare ranges then else'));
const batch = fc.record({ ops: operations });
const batchOrTransaction = fc.oneof(batch, fc.record({ txn: transaction }));

const bodies: Record<keyof RequestBodies, fc.Arbitrary<object>> = {
  batch,
  transaction,
  batches: fc.record({ batches: listOf(batchOrTransaction.chain((one) => withNulls(one, 'ops txn idempotencyKey'))) }),
  snapshotKeys: fc.record({ keys: fc.array(withNulls({ key: 'k' }, 'keyBase64'), { minLength: 1 }) }),
  simpleSet: withNulls({ key: 'k', value: 'v' }, 'keyBase64 valueBase64 ttl'),
  grantLease: withNulls({ ttl: 5 }, 'near'),
  keepLeasesAlive: fc.constant({ ids: [] }),
  acquireLock: withNulls({}, 'lease ttl value wait stay'),
  putRole: withNulls({}, 'read write readBase64 writeBase64 rate'),
  createToken: withNulls({ name: 't', roles: ['r'] }, 'ttl'),
  rotateToken: withNulls({}, 'ttl overlap'),
  limitToken: fc.constant({ rate: 1 }),
  enableAuth: withNulls({}, 'insecure'),
  addNode: withNulls({ nodeId: 'n', http: 'http://h:1', peer: 'h:2' }, 'labels weight'),
  moveLeader: fc.constant({ nodeId: 'n' }),
  revokeCertificate: withNulls({ serial: 'ab' }, 'force'),
  setPartitions: withNulls({}, 'count auto'),
  setReplicas: fc.constant({ factor: 3 }),
};

const ajv = new Ajv({ strict: false, validateSchema: false, code: { optimize: false } });

it.each(Object.keys(requestSchemas) as (keyof RequestBodies)[])(
  'null is omitted from %s, as OpenAPI says',
  async (name) => {
    const isDescribed = ajv.compile(components.schemas[`${name}Request`]!);
    const property = fc.property(bodies[name], (body) => {
      const sent = JSON.stringify(body);
      const meant: unknown = JSON.parse(sent, (_, value: unknown) => value ?? undefined);
      expect(parseJson(name, Buffer.from(sent))).toStrictEqual({ type: 'json', value: meant });
      expect(isDescribed(body)).toBe(true);
    });
    await fc.assert(property);
  },
);

it.each(['ifMatch', 'ifNoneMatch', 'etag', 'exists', 'revision', 'if_match', 'IfMatch'])(
  'no write is accepted with a null %s as its only condition',
  (field) => {
    const unset = { [field]: null };
    const writes = [put('k'), del('k'), { op: 'increment', key: 'k' }, { op: 'touch', key: 'k', ttl: 1 }];
    const lists = writes.map((write) => [{ ...write, ...unset }]);
    const transactions = [
      ...lists.flatMap((ops) => [{ then: ops }, { else: ops }]),
      { compare: [{ key: 'k', ...unset }], then: writes },
      { then: writes, ...unset },
    ];
    const batches = [...lists.map((ops) => ({ ops })), { ops: writes, ...unset }];
    const grouped = [...batches, ...transactions.map((txn) => ({ txn }))].map((one) => ({ batches: [one] }));
    const accepted = (name: keyof RequestBodies, sent: object[]): object[] =>
      sent.filter((body) => parseJson(name, Buffer.from(JSON.stringify(body))).type === 'json');

    expect(accepted('transaction', transactions)).toEqual([]);
    expect(accepted('batch', batches)).toEqual([]);
    expect(accepted('batches', grouped)).toEqual([]);
    expect(accepted('simpleSet', [{ key: 'k', value: 'v', ...unset }])).toEqual([]);
  },
);

it('OpenAPI says which parameters may be empty', () => {
  expect(components.parameters['cursor']).toHaveProperty('allowEmptyValue', true);
  expect(components.parameters['dryRun']).not.toHaveProperty('allowEmptyValue');
});

it('an empty key, prefix or value is not taken for an omitted one', () => {
  expect(['key', 'prefix', 'confirm', 'value'].filter((name) => omittedIfEmpty.has(name))).toEqual([]);
});

describe.each([true, false])('fast path: %s', (fastPath) => {
  const headers = { Connection: 'keep-alive' };

  it.each([
    ['/v1/txn', { compare: null, then: [put('k', 'v', { ttl: null })], else: null }],
    ['/v1/batch', { ops: [{ ...get('k'), value: null, ttl: null, ifMatch: null }] }],
    ['/v1/batch', { ops: null }],
    ['/v1/batches', { batches: [{ ops: null, txn: { then: [put('k', 'v', { ttl: 0.1 + 0.2 })] } }] }],
    ['/v1/leases/keepalive', { ids: null }],
    ['/set', { key: 'k', value: 'v', ttl: '59m59.999999812s' }],
  ])('accepts %s %j', async (path, body) => {
    const { post } = await startServer({ fastPath });
    const answer = await post(path, body, headers);
    expect([answer.status, answer.body.toString()]).toEqual([200, expect.not.stringContaining('invalid')]);
  });

  it.each([0, '0.0', '0s', 'PT0S', '0:00:00'])('takes %j for no overlap and no wait', async (zero) => {
    const { post } = await startServer({ fastPath });
    const { body } = await post('/v1/auth/tokens', { name: 't', roles: ['monitor'] });
    const { id } = JSON.parse(body.toString()) as { id: string };
    expect((await post(`/v1/auth/tokens/${id}/rotate`, { overlap: zero })).status).toBe(200);
    // The TTL is checked after the wait.
    expectProblem(await post('/v1/locks/a', { wait: zero, ttl: 'soon' }, headers), 'invalid_ttl');
  });

  it.each([null, { ttl: null }])('/set still stores the value %j', async (value) => {
    const { post, batch } = await startServer({ fastPath });
    await post('/set', { key: 'k', value, ttl: null });
    expect(await batch([get('k')])).toMatchObject([{ value: JSON.stringify(value) }]);
  });

  it.each([
    ['/v1/batch', { ops: [{ ...del('k'), ifMatch: null }] }, 'is null, which'],
    ['/v1/batch', { ops: [put('k', 'v', { ifMatch: null, ifNoneMatch: null })] }, 'is null, which'],
    ['/v1/txn', { compare: [{ key: 'k', etag: null }], then: [del('k')] }, 'is null, which'],
    ['/v1/txn', { compare: [{ key: 'k', value: null }], then: [del('k')] }, 'is null, which'],
    ['/v1/txn', { compare: [{ key: 'k', exists: true, etag: null }], then: [del('k')] }, 'is null, which'],
    ['/v1/txn', { compare: [null], then: [del('k')] }, 'compare[0] must not be null'],
    ['/v1/txn', { compare: ['k'], then: [del('k')] }, 'compare[0] must be object'],
    ['/v1/txn', { then: [{ ...del('k'), ifMatch: null }] }, 'Use compare'],
    ['/v1/txn', { then: [put('k', 'v', { ifMatch: null })] }, 'Use compare'],
    ['/v1/batches', { batches: [null] }, 'batches[0] must not be null'],
    ['/set', [], 'The body must be object'],
    ['/v1/leases', { ttl: true }, 'ttl must be string or number'],
    ['/v1/txn', { ranges: [null], then: [del('k')] }, 'ranges[0]'],
    ['/v1/txn', { constructor: null }, 'Unknown field'],
    ['/v1/batch', { ops: [{ op: 'put', key: 'k', value: null }] }, 'value'],
    ['/v1/batch', { ops: [{ op: 'touch', key: 'k', ttl: null }] }, 'ttl must not be null'],
  ])('refuses %s %j', async (path, body, hint) => {
    const { post, node } = await startServer({ fastPath });
    expect(expectProblem(await post(path, body, headers), 'invalid_request').detail).toContain(hint);
    expect(node.seen).toEqual([]);
  });

  it.each([
    ['/v1/kv', 'cursor limit keys_only metadata reverse consistency mark route after delimiter'],
    ['/v1/kv/k', 'route consistency fallback'],
    ['/v1/count', 'cursor consistency'],
    ['/v1/leases', 'cursor limit'],
    ['/v1/locks', 'cursor limit'],
    ['/v1/cluster/events', 'limit'],
    ['/v1/cluster/history', 'last'],
  ])('empty parameters do not change the response of %s', async (path, names) => {
    const { request, batch } = await startServer({ fastPath });
    await batch([put('k')]);
    const { body } = await request({ path, headers });
    const property = fc.property(fc.shuffledSubarray(names.split(' '), { minLength: 1 }), async (empty) => {
      const answer = await request({ path: `${path}?${empty.join('=&')}=`, headers });
      expect([answer.status, answer.body.toString()]).toEqual([200, body.toString()]);
    });
    await fc.assert(property, { numRuns: 5 });
  });

  it.each(['', ' ', ','])('the blank condition %j does not stand in for a null one', async (ifNoneMatch) => {
    const { post } = await startServer({ fastPath });
    const ops = [put('k', 'v', { ifMatch: null, ifNoneMatch })];
    expectProblem(await post('/v1/batch', { ops }, headers), 'invalid_request');
  });

  it('an empty end selects no key, on which released clients rely', async () => {
    const { request, batch } = await startServer({ fastPath });
    await batch([put('k')]);
    const { body } = await request({ path: '/v1/kv?end=', headers });
    expect(JSON.parse(body.toString())).toEqual({ items: [] });
  });

  it('names an empty lease parameter', async () => {
    const { request } = await startServer({ fastPath });
    const answer = await request({ method: 'PUT', path: '/v1/kv/k?lease=', body: 'v', headers });
    expect(expectProblem(answer, 'lease_not_found').detail).toContain('"lease" is empty');
  });

  it('a prefix delete with an empty cursor stays within its prefix', async () => {
    const { request, batch } = await startServer({ fastPath });
    await batch([put('a'), put('b'), put('c')]);
    await request({ method: 'DELETE', path: '/v1/kv?prefix=b&confirm=b&cursor=', headers });
    expect((await batch([get('a'), get('b'), get('c')])).map(({ status }) => status)).toEqual([200, 404, 200]);
  });

  it.each([
    ['DELETE', '/v1/kv?prefix=&confirm='],
    ['DELETE', '/v1/kv?prefix=a&confirm=a&limit='],
    ['DELETE', '/v1/locks/a?lease=1-1&token='],
    ['DELETE', '/v1/leases?owner='],
    ['DELETE', '/v1/cluster/nodes/n2?dry_run='],
    ['POST', '/v1/cluster/splits/cancel?partition='],
    ['POST', '/v1/restore?credentials_only='],
    ['PUT', '/v1/kv/k?ttl='],
    ['GET', '/v1/kv/k?consistency=stale&max_staleness='],
    ['GET', '/v1/kv?reverse'],
    ['GET', '/v1/kv?limit=&limit=1'],
  ])('refuses %s %s', async (method, path) => {
    const { request, node } = await startServer({ fastPath });
    expect((await request({ method, path, headers })).status).toBe(400);
    expect([node.seen, node.seenChanges]).toEqual([[], []]);
  });
});
