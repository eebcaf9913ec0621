/** `keep_ttl` on PUT, and `keepTtl` in batches and transactions. */
import { expect, test } from 'vitest';
import { expectJson, expectProblem } from './expect-response.ts';
import { get, put, resultsOf, startServer } from './json-requests.ts';

test('every kind of put can keep the expiry time', async () => {
  const { batch, post, request } = await startServer();
  const expiresAt = (await batch([put('k', '0', { ttl: '1h' })]))[0]!.expiresAt!;
  const answer = await request({ method: 'PUT', path: '/v1/kv/k?keep_ttl=true', body: '1' });
  expect(expectJson(answer, 'putResult')).toMatchObject({ expiresAt });
  expect(await batch([put('k', '2', { keepTtl: true })])).toMatchObject([{ expiresAt }]);
  const then = [put('k', '3', { keepTtl: true }), get('k')];
  expect(resultsOf(await post('/v1/txn', { then }))).toMatchObject([{ expiresAt }, { value: '3', expiresAt }]);
  expect((await batch([put('k', '4', { keepTtl: false })]))[0]).not.toHaveProperty('expiresAt');
});

test('it conflicts with a TTL, and must be a boolean', async () => {
  const { post, request } = await startServer();
  for (const answer of [
    await request({ method: 'PUT', path: '/v1/kv/k?keep_ttl=true&ttl=5s', body: 'x' }),
    await request({ method: 'PUT', path: '/v1/kv/k?keep_ttl=perhaps', body: 'x' }),
    await post('/v1/batch', { ops: [put('k', 'x', { keepTtl: true, ttl: 5 })] }),
    await post('/v1/txn', { then: [put('k', 'x', { keepTtl: 'yes' })] }),
  ]) {
    expect(expectProblem(answer, 'invalid_request').detail).toMatch(/keep_ttl|keepTtl/);
  }
});

test('it is part of the request that an idempotency key names', async () => {
  const { request } = await startServer();
  const call = { method: 'PUT', headers: { 'Idempotency-Key': 'one' }, body: 'x' } as const;
  await request({ ...call, path: '/v1/kv/k' });
  expect((await request({ ...call, path: '/v1/kv/k?keep_ttl=false' })).status).toBe(201);
  expectProblem(await request({ ...call, path: '/v1/kv/k?keep_ttl=true' }), 'idempotency_key_reused');
});
