/** Where a collection's calls read and write: directly on the store, or within the caller's transaction. */
import type { CallOptions, ScanEntry, Store, Tx } from '../connect.ts';
import type { TxScanOptions } from '../options.ts';

/** A transaction, or a store with the options of one call. */
export interface Reader extends Pick<Tx, 'get' | 'getMany'> {
  scan(range: TxScanOptions): AsyncIterable<ScanEntry>;
}

export interface Scope {
  readonly isTransaction: boolean;
  readonly reader: (call: CallOptions) => Reader;
  /** Runs a function in the caller's transaction, or else in a new one. */
  readonly transact: <Result>(run: (tx: Tx) => Promise<Result>, call: CallOptions) => Promise<Result>;
}

export function storeScope(store: Store): Scope {
  return {
    isTransaction: false,
    reader: (call) => ({
      get: (key) => store.get(key, call),
      getMany: (keys) => store.getMany(keys, call),
      scan: (range) => store.scan({ ...range, ...call }),
    }),
    transact: (run, call) => store.transaction(run, call),
  };
}

export function transactionScope(tx: Tx): Scope {
  return { isTransaction: true, reader: () => tx as Reader, transact: (run) => run(tx) };
}

/**
 * Runs reads that are deliberately not part of the caller's transaction. The store warns of a call whose chain of awaits
 * leads to a transaction's function, and the callbacks here end that chain.
 */
export function outside<Result>(read: () => Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    Promise.resolve()
      .then(read)
      .then((result) => resolve(result), reject);
  });
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const list: Item[] = [];
  for await (const item of items) list.push(item);
  return list;
}
