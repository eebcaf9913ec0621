/** How `update` reacts to failed writes. `calls.long.test.ts` runs it against real nodes. */
import { expect, it } from 'vitest';
import { FlotillaError, type FlotillaErrorDetails } from '../../../src/client/flotilla-error.ts';
import type { Operations } from '../../../src/client/batching/operations.ts';
import type { UpdateOptions } from '../../../src/client/options.ts';
import { Update } from '../../../src/client/transactions/update.ts';

type Failure = Pick<FlotillaErrorDetails, 'code'> & Partial<FlotillaErrorDetails>;
type Setup = UpdateOptions & { readonly deletes?: boolean };

/** The writes fail as listed, and then succeed. */
function run(failures: readonly Failure[], { deletes, ...options }: Setup = {}) {
  const writes: { ifMatch?: string }[] = [];
  const operations = {
    get: () => Promise.resolve({ etag: '"1-1"' }),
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
