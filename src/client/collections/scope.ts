/** Where a collection's calls read and write: directly on the store, or within the caller's transaction. */
import type { CallOptions, ScanEntry, Store, Tx } from '../connect.ts';
import type { KeyRange } from './layout.ts';

/** A transaction, or a store with the options of one call. */
export interface Reader extends Pick<Tx, 'get' | 'getMany'> {
  scan(range: KeyRange & { readonly reverse?: boolean; readonly pageSize: number }): AsyncIterable<ScanEntry>;
}

export interface Scope {
  readonly store: Store;
  readonly isTransaction: boolean;
  readonly reader: (call: CallOptions) => Reader;
  /** Runs a function in the caller's transaction, or else in a new one. */
  readonly transact: <Result>(run: (tx: Tx) => Promise<Result>, call: CallOptions) => Promise<Result>;
}

export function storeScope(store: Store): Scope {
  return {
    store,
    isTransaction: false,
    reader: (call) => ({
      get: (key) => store.get(key, call),
      getMany: (keys) => store.getMany(keys, call),
      scan: (range) => store.scan({ ...range, ...call }),
    }),
    transact: (run, call) => store.transaction(run, call),
  };
}

export function transactionScope(store: Store, tx: Tx): Scope {
  return { store, isTransaction: true, reader: () => tx as Reader, transact: (run) => run(tx) };
}
