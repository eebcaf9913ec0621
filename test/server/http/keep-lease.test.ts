/**
 * `keep_lease` on PUT, and `keepLease` in batches and transactions. `client/calls/expiring-keys.long.test.ts` shows
 * their effect.
 */
import { expect, test } from 'vitest';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import { expectProblem } from './expect-response.ts';
import { put, resultsOf, startServer } from './json-requests.ts';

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

test('on an increment it needs feature level 4', async () => {
  const { batch, post, node } = await startServer();
  node.activeLevel = () => 3;
  const keeping = { op: 'increment', key: 'k', keepLease: true };
  for (const answer of [
    await post('/v1/batch', { ops: [keeping] }),
    await post('/v1/txn', { then: [keeping] }),
    await post('/v1/txn', { then: [put('k')], else: [keeping] }),
  ]) {
    expect(expectProblem(answer, 'feature_not_enabled').detail).toMatch(/needs feature level 4/);
  }
  const shared = await post('/v1/batches', { batches: [{ ops: [keeping] }, { txn: { then: [keeping] } }] });
  expect(String(shared.body).match(/"code":"feature_not_enabled"/g)).toHaveLength(2);
  expect(await batch([{ ...keeping, keepLease: false }])).toMatchObject([{ value: '1' }]);
  node.activeLevel = () => 4;
  expect(await batch([keeping])).toMatchObject([{ value: '2' }]);
});

test.each([
  [undefined, true],
  [false, undefined],
])('an increment with keepLease %s is logged with %s', async (keepLease, logged) => {
  const { batch, node } = await startServer();
  expect(await batch([{ op: 'increment', key: 'k', keepLease }])).toMatchObject([{ value: '1' }]);
  const { request } = node.seen[0]!;
  const command = request.type === 'write' ? decodeCommand(request.body).command : undefined;
  const operation = command?.type === 'batch' ? command.items[0]?.operation : undefined;
  expect(operation?.type === 'increment' && operation.keepLease).toBe(logged);
});

test.each([
  ['/v1/batch', 'ops'],
  ['/v1/txn', 'then'],
  ['/v1/txn', 'else'],
])('a retry of %s with %s gets the first result, because the digest omits the default', async (path, field) => {
  const { post } = await startServer();
  const compare = field === 'else' ? [{ key: 'k', exists: true }] : undefined;
  const send = (keepLease?: false) =>
    post(path, { compare, [field]: [{ op: 'increment', key: 'k', keepLease }] }, { 'Idempotency-Key': 'once' });
  // This has the digest that every release stores for the default.
  await send(false);
  expect(resultsOf(await send())).toMatchObject([{ value: '1' }]);
});
