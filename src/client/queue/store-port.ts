/** Gives the calls of `jobs/` a store, with the options of one call. */
import type { CallOptions, Store } from '../connect.ts';
import { Deadline } from '../library/deadline.ts';
import { hooksOf } from '../library/transactions.ts';
import { flexibleSize } from '../library-hooks.ts';
import type { QueueStore } from './jobs/port.ts';

/**
 * The requests share a `Deadline`, whereas plain options apply to each. A transition may look at the store from within
 * its transaction, so these reads cause no warning.
 */
export function portOf(store: Store, limits: Deadline | CallOptions = {}): QueueStore {
  const call = (): CallOptions => (limits instanceof Deadline ? limits.rest() : limits);
  const unchecked = hooksOf(store)?.unchecked ?? ((start) => start());
  return {
    get: async (key) => unchecked(() => store.get(key, call())),
    async entries(request) {
      const { entries } = await unchecked(() => store.page({ ...request, ...flexibleSize, ...call() }));
      return entries;
    },
    async keys(request) {
      const { entries } = await unchecked(() => store.page({ ...request, ...flexibleSize, keysOnly: true, ...call() }));
      return entries.map(({ keyText }) => keyText);
    },
    count: async (range) => store.count({ ...range, ...call() }),
    transaction: async (run) => store.transaction(run, call()),
  };
}
