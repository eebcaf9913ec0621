/** Gives the calls of `jobs/` a store, with the options of one call. */
import type { CallOptions, Store } from '../../client/connect.ts';
import { Deadline } from '../common/deadline.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { latest } from '../common/latest.ts';
import type { QueueStore } from './jobs/port.ts';

/**
 * The requests share a `Deadline`, whereas plain options apply to each. A transition may look at the store from within
 * its transaction, so the reads are made outside it.
 */
export function portOf(store: Store, limits: Deadline | CallOptions = {}): QueueStore {
  const call = (): CallOptions => (limits instanceof Deadline ? limits.rest() : limits);
  return {
    get: async (key) => store.outsideTransaction(() => store.get(key, call())),
    async entries(request) {
      const options = { ...request, ...flexibleSize, ...latest, ...call() };
      const { entries } = await store.outsideTransaction(() => store.page(options));
      return entries;
    },
    async keys(request) {
      const options = { ...request, ...flexibleSize, ...latest, keysOnly: true, ...call() } as const;
      const { entries } = await store.outsideTransaction(() => store.page(options));
      return entries.map(({ keyText }) => keyText);
    },
    count: async (range) => store.outsideTransaction(() => store.count({ ...range, ...latest, ...call() })),
    transaction: async (run) => store.transaction(run, call()),
  };
}
