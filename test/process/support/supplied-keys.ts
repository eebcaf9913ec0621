/** Concurrent writes with the application's idempotency keys, whose results show whether each was applied once. */
import { expect } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';

/**
 * Creates keys and deletes every other one. A second application would find that its key exists, or that it is gone.
 * Returns a function that retries all the writes in another order, and expects the first results and no effect.
 */
export async function writeOnce(store: Store, name: string, count = 60): Promise<(store: Store) => Promise<void>> {
  const keys = Array.from({ length: count }, (_, at) => `${name}/${at}`);
  const doomed = keys.filter((_, at) => at % 2 === 0);
  const set = (by: Store, key: string) => by.set(key, name, { idempotencyKey: `set:${key}` });
  const remove = (by: Store, key: string) => by.delete(key, { idempotencyKey: `delete:${key}` });
  const created = await Promise.all(keys.map((key) => set(store, key)));
  expect(created).toMatchObject(keys.map(() => ({ created: true })));
  const deleted = await Promise.all(doomed.map((key) => remove(store, key)));
  expect(deleted).toMatchObject(doomed.map(() => ({ deleted: true })));

  return async (other) => {
    expect(await Promise.all(doomed.toReversed().map((key) => remove(other, key)))).toEqual(deleted.toReversed());
    expect(await Promise.all(keys.toReversed().map((key) => set(other, key)))).toEqual(created.toReversed());
    const revisions = (await other.getMany(keys)).map((entry) => entry?.revision);
    expect(revisions).toEqual(created.map(({ revision }, at) => (at % 2 === 0 ? undefined : revision)));
  };
}
