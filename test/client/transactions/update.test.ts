/** How `update` reacts to failed writes. `calls.long.test.ts` runs it against real nodes. */
import { expect, it } from 'vitest';
import { FlotillaError, type FlotillaErrorDetails } from '../../../src/client/flotilla-error.ts';
import type { Operations } from '../../../src/client/batching/operations.ts';
import type { UpdateOptions } from '../../../src/client/options.ts';
import { Update } from '../../../src/client/transactions/update.ts';

type Failure = Pick<FlotillaErrorDetails, 'code'> & Partial<FlotillaErrorDetails>;
type Setup = UpdateOptions & { readonly expiresAt?: Date; readonly deletes?: boolean };

/** The writes fail as listed, and then succeed. */
function run(failures: readonly Failure[], { expiresAt, deletes, ...options }: Setup = {}) {
  const writes: { keepTtl?: boolean; ifMatch?: string }[] = [];
  const operations = {
    get: () => Promise.resolve({ etag: '"1-1"', expiresAt }),
    write(operation: object) {
      const failure = failures[writes.push(operation) - 1];
      if (failure === undefined) return Promise.resolve({ etag: '"1-2"' });
      return Promise.reject(new FlotillaError({ detail: '', outcome: 'not_applied', retryable: true, ...failure }));
    },
  } as unknown as Operations;
  let runs = 0;
  const result = new Update(operations, 'k', options, { timeoutMs: 5000 }).run(() => {
    runs += 1;
    return deletes === true ? null : String(runs);
  });
  return { result, writes, runs: () => runs };
}

const conflict = { code: 'precondition_failed' } as const;

it.each<Failure>([
  { code: 'deadline_exceeded', outcome: 'unknown' },
  { code: 'precondition_failed', outcome: 'unknown' },
  { code: 'feature_not_enabled', outcome: 'unknown' },
  { code: 'overloaded', outcome: 'not_applied' },
])('runs again after a conflict, but not after %o', async (failure) => {
  for (const deletes of [false, true]) {
    const { result, runs, writes } = run([conflict, failure], { deletes });
    await expect(result).rejects.toMatchObject(failure);
    expect([runs(), writes]).toMatchObject([2, [{ ifMatch: '"1-1"' }, { ifMatch: '"1-1"' }]]);
  }
});

it('gives up on conflicts at its deadline, with nothing applied', async () => {
  const { result } = run(Array<Failure>(1000).fill(conflict), { timeoutMs: 30 });
  await expect(result).rejects.toMatchObject({ code: 'deadline_exceeded', outcome: 'not_applied', retryable: true });
});

it.each<Failure>([
  { code: 'feature_not_enabled' },
  { code: 'invalid_request', detail: 'Unknown query parameter "keep_ttl".' },
])('works without keepTtl, but never drops a TTL: $code', async (failure) => {
  const plain = run([failure], { keepLease: false });
  expect((await plain.result)?.text()).toBe('1');
  expect(plain.writes.map(({ keepTtl }) => keepTtl)).toEqual([true, undefined]);
  expect(plain.writes[1]?.ifMatch).toBe('"1-1"');
  const expiring = run([failure], { expiresAt: new Date(), keepLease: false });
  await expect(expiring.result).rejects.toMatchObject({ code: 'feature_not_enabled', outcome: 'not_applied' });
  expect(expiring.writes).toHaveLength(1);
});

it('keeps the TTL in a cluster that cannot keep a lease, unless keepLease demands both', async () => {
  const lacking = { code: 'feature_not_enabled' } as const;
  const byDefault = run([lacking], { expiresAt: new Date() });
  await byDefault.result;
  expect(byDefault.writes).toMatchObject([true, false].map((keepLease) => ({ keepTtl: true, keepLease })));
  await expect(run([lacking], { keepLease: true }).result).rejects.toMatchObject(lacking);
});

it('works in a cluster that can keep neither', async () => {
  const { result, writes } = run([{ code: 'feature_not_enabled' }, { code: 'feature_not_enabled' }]);
  await result;
  expect(writes.map(({ keepTtl }) => keepTtl)).toEqual([true, true, undefined]);
});
