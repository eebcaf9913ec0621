/**
 * `keep_lease` on PUT, and `keepLease` in batches and transactions. `client/transactions/ranges.long.test.ts` shows
 * their effect.
 */
import { expect, test } from 'vitest';
import { expectProblem } from './expect-response.ts';
import { put, startServer } from './json-requests.ts';

test('it conflicts with a lease, and must be a boolean', async () => {
  const { post, request } = await startServer();
  for (const answer of [
    await request({ method: 'PUT', path: '/v1/kv/k?keep_lease=true&lease=1-1', body: 'x' }),
    await request({ method: 'PUT', path: '/v1/kv/k?keep_lease=perhaps', body: 'x' }),
    await post('/v1/batch', { ops: [put('k', 'x', { keepLease: true, lease: '1-1' })] }),
    await post('/v1/txn', { then: [put('k', 'x', { keepLease: 'yes' })] }),
  ]) {
    expect(expectProblem(answer, 'invalid_request').detail).toMatch(/keep_lease|keepLease/);
  }
});

test('it needs feature level 3', async () => {
  const { batch, post, request, node } = await startServer();
  node.activeLevel = () => 2;
  const keeping = put('k', 'x', { keepLease: true, keepTtl: true });
  for (const answer of [
    await request({ method: 'PUT', path: '/v1/kv/k?keep_lease=true', body: 'x' }),
    await post('/v1/batch', { ops: [keeping] }),
    await post('/v1/txn', { then: [put('k')], else: [keeping] }),
  ]) {
    expect(expectProblem(answer, 'feature_not_enabled').detail).toMatch(/"keepLease".*flotilla upgrade/);
  }
  expect(await batch([put('k', 'x', { keepLease: false })])).toMatchObject([{ status: 201 }]);
});

test('on an increment it needs feature level 4', async () => {
  const { batch, post, node } = await startServer();
  node.activeLevel = () => 3;
  const keeping = { op: 'increment', key: 'k', keepLease: true };
  for (const answer of [
    await post('/v1/batch', { ops: [keeping] }),
    await post('/v1/txn', { then: [keeping] }),
    await post('/v1/txn', { then: [put('k')], else: [keeping] }),
  ]) {
    expect(expectProblem(answer, 'feature_not_enabled').detail).toMatch(/"incrementKeepLease" needs feature level 4/);
  }
  const shared = await post('/v1/batches', { batches: [{ ops: [keeping] }, { txn: { then: [keeping] } }] });
  expect(String(shared.body).match(/"code":"feature_not_enabled"/g)).toHaveLength(2);
  expect(await batch([{ ...keeping, keepLease: false }])).toMatchObject([{ value: '1' }]);
  node.activeLevel = () => 4;
  expect(await batch([keeping])).toMatchObject([{ value: '2' }]);
});
