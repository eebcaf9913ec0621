/** `increment` and `touch` in batches and transactions. */
import { describe, expect, test } from 'vitest';
import { expectJson, expectProblem } from './expect-response.ts';
import { get, put, resultsOf, startServer } from './json-requests.ts';

const increment = (key: string, more = {}) => ({ op: 'increment', key, ...more });
const touch = (key: string, ttl: unknown, more = {}) => ({ op: 'touch', key, ttl, ...more });

test('increments return decimal text, and each has its own ETag', async () => {
  const { post, node } = await startServer();
  const ops = [
    increment('n', { ttl: '1m' }),
    increment('n', { by: -3, ttl: '1h' }),
    increment('n', { by: '+9223372036854775807' }),
    get('n'),
  ];
  const answer = await post('/v1/batch', { ops });
  expectJson(answer, 'batch');
  const expiresAt = new Date(node.wallMs() + 60_000).toISOString();
  const values = ['1', '-2', '9223372036854775805', '9223372036854775805'];
  expect(resultsOf(answer)).toMatchObject(values.map((value) => ({ status: 200, key: 'n', value, expiresAt })));
  expect(new Set(resultsOf(answer).map(({ etag }) => etag)).size).toBe(3);
});

test('a rejected increment fails alone in a batch', async () => {
  const { batch } = await startServer();
  await batch([put('text', 'abc'), put('max', '9223372036854775807')]);
  expect(await batch([increment('text'), increment('max'), increment('max', { by: -7 }), get('text')])).toMatchObject([
    { status: 409, error: { code: 'not_an_integer', outcome: 'not_applied' } },
    { status: 409, error: { code: 'integer_overflow', outcome: 'not_applied' } },
    { status: 200, value: '9223372036854775800' },
    { value: 'abc' },
  ]);
});

test('a rejected increment undoes its transaction and is named', async () => {
  const { batch, post } = await startServer();
  await batch([put('{t}text', 'abc')]);
  const answer = await post('/v1/txn', {
    compare: [{ key: '{t}text', exists: false }],
    else: [increment('{t}n'), increment('{t}text')],
  });
  expect(expectProblem(answer, 'not_an_integer').detail).toMatch(/^else\[1\]: .* Nothing was changed\.$/);
  expect(await batch([get('{t}n')])).toMatchObject([{ status: 404 }]);
});

test('only the last value of a transaction has an ETag that matches', async () => {
  const { batch, post } = await startServer();
  const then = [put('n', '1'), increment('n'), touch('n', 60), increment('n')];
  const etags = resultsOf(await post('/v1/txn', { then })).map(({ etag }) => etag);
  const renewals = await batch(etags.map((ifMatch) => touch('n', 60, { ifMatch })));
  expect(renewals.map(({ status }) => status)).toEqual([412, 412, 412, 200]);
});

test('a retried batch counts once, and another amount under the same key is refused', async () => {
  const { batch } = await startServer();
  const headers = { 'Idempotency-Key': 'once' };
  const first = await batch([increment('n'), increment('n')], headers);
  expect(await batch([increment('n'), increment('n')], headers)).toEqual(first);
  expect(await batch([increment('n', { by: 2 })], headers)).toMatchObject([{ status: 422 }]);
  expect(await batch([get('n')])).toMatchObject([{ value: '2' }]);
});

test('a touch changes only the expiry time', async () => {
  const { batch, post, node } = await startServer();
  const [written] = await batch([put('k', 'v', { ttl: 5, contentType: 'text/csv' })]);
  const answer = await post('/v1/batch', { ops: [touch('k', '1h'), get('k'), touch('none', 5)] });
  expectJson(answer, 'batch');
  const same = { status: 200, etag: written!.etag, expiresAt: new Date(node.wallMs() + 3_600_000).toISOString() };
  expect(resultsOf(answer)).toMatchObject([same, { ...same, value: 'v', contentType: 'text/csv' }, { status: 404 }]);
});

test.each([
  ...[1.5, 2 ** 53, '', '1e3', '0x10', '9223372036854775808', '9'.repeat(5000), true].map(
    (by) => [increment('n', { by }), 'invalid_request'] as const,
  ),
  [increment('n', { value: '1' }), 'invalid_request'] as const,
  [increment('n', { ttl: 'soon' }), 'invalid_ttl'] as const,
  [touch('n', undefined), 'invalid_request'] as const,
  [touch('n', 0), 'invalid_ttl'] as const,
])('malformed operation %# refuses the whole batch', async (operation, code) => {
  const { batch, post } = await startServer();
  expectProblem(await post('/v1/batch', { ops: [put('first'), operation] }), code);
  expect(await batch([get('first')])).toMatchObject([{ status: 404 }]);
});

test('in a transaction, an increment or touch may have a condition only if it is alone in its branch', async () => {
  const { batch, post } = await startServer();
  const create = increment('{t}n', { ifNoneMatch: '*' });
  for (const branches of [
    { then: [put('{t}k'), create] },
    { else: [touch('{t}n', 5, { ifMatch: '*' }), get('{t}n')] },
  ]) {
    expect(expectProblem(await post('/v1/txn', branches), 'invalid_request').detail).toContain('alone in its branch');
  }
  const [created] = resultsOf(await post('/v1/txn', { then: [create] }));
  expect(resultsOf(await post('/v1/txn', { then: [create] }))).toMatchObject([{ status: 412, etag: created!.etag }]);
  expect(await batch([get('{t}n'), get('{t}k')])).toMatchObject([{ value: '1' }, { status: 404 }]);
});

describe.each([
  ['a batch', '/v1/batch', 'ops'],
  ['a transaction', '/v1/txn', 'then'],
])('an increment with a TTL in %s', (_, path, field) => {
  /** The counter `n` exists, and has no TTL. */
  async function start() {
    const server = await startServer();
    await server.batch([put('n', '0')]);
    const send = async (ops: object[], headers = {}) => resultsOf(await server.post(path, { [field]: ops }, headers));
    const expiry = async () => (await server.batch([get('n')]))[0]?.expiresAt;
    const after = (ms: number) => new Date(server.node.wallMs() + ms).toISOString();
    return { ...server, send, expiry, after };
  }
  const limited = increment('n', { ttl: '1m' });

  test('gives it to a counter that has none, and reports it', async () => {
    const { send, expiry, after } = await start();
    const expiresAt = after(60_000);
    const results = await send([limited, increment('n', { ttl: '1h' }), get('n')]);
    expect(results.slice(0, 2)).toMatchObject(['1', '2'].map((value) => ({ value, expiresAt })));
    expect(await expiry()).toBe(expiresAt);
  });

  test('takes one log entry if the counter is new or expires', async () => {
    const { send, node } = await start();
    node.seen.length = 0;
    for (let count = 0; count < 2; count += 1) await send([increment('new', { ttl: '1m' })]);
    expect(node.seen).toHaveLength(2);
  });

  test.each([
    ['a put', put('n', '5'), undefined],
    ['a touch', touch('n', '1h'), 3_600_000],
    ['a put that keeps the TTL', put('n', '5', { keepTtl: true }), 60_000],
  ])('leaves the expiry that %s after it would', async (_, later, ms) => {
    const { send, expiry, after } = await start();
    await send([limited, later]);
    expect(await expiry()).toBe(ms && after(ms));
  });

  test('does not give it to a value that another request has written since', async () => {
    const { send, batch, node, expiry } = await start();
    const execute = node.execute.bind(node);
    node.execute = async (request, options) => {
      node.execute = execute;
      const outcome = await execute(request, options);
      await batch([put('n', 'permanent')]);
      return outcome;
    };
    expect(await send([limited])).toMatchObject([{ value: '1' }]);
    expect(await expiry()).toBeUndefined();
  });

  test('does not set it again in a retry', async () => {
    const { send, expiry, after } = await start();
    const headers = { 'Idempotency-Key': 'once' };
    const first = await send([limited], headers);
    await send([touch('n', '1h')]);
    expect(await send([limited], headers)).toEqual(first);
    expect(await expiry()).toBe(after(3_600_000));
  });
});
