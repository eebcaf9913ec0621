/** Gives the calls of `jobs/` a store, with the options of one call. */
import type { CallOptions, Store } from '../connect.ts';
import { hooksOf } from '../library/transactions.ts';
import type { QueueStore } from './jobs/port.ts';

/** A transition may look at the store from within its transaction, so these reads cause no warning. */
export function portOf(store: Store, call: CallOptions = {}): QueueStore {
  const unchecked = hooksOf(store)?.unchecked ?? ((start) => start());
  return {
    get: (key) => unchecked(() => store.get(key, call)),
    async entries(request) {
      const { entries } = await unchecked(() => store.page({ ...request, ...call }));
      return entries;
    },
    async keys(request) {
      const { entries } = await unchecked(() => store.page({ ...request, keysOnly: true, ...call }));
      return entries.map(({ keyText }) => keyText);
    },
    count: (range) => store.count({ ...range, ...call }),
    transaction: (run) => store.transaction(run, call),
  };
}
