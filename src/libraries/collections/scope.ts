/** Where a collection's calls read and write: directly on the store, or within the caller's transaction. */
import type { CallOptions, ScanEntry, Snapshot, Store, Tx } from '../../client/connect.ts';
import { Deadline } from '../common/deadline.ts';
import { latest } from '../common/latest.ts';
import { abandonable, hooksOf, type TxReader } from '../common/transactions.ts';
import { ownFunction } from '../../client/library-hooks.ts';
import type { TxScanOptions } from '../../client/options.ts';

/** A transaction, or a store or snapshot with the options of one call. */
export interface CollectionReader extends Pick<Tx, 'get' | 'getMany'> {
  scan(range: TxScanOptions): AsyncIterable<ScanEntry>;
}

export interface Scope {
  readonly isTransaction: boolean;
  /** Outside a transaction, its scans read the latest state, and its `getMany` shows one instant only with `atomic`. */
  readonly reader: (call: CallOptions, atomic?: boolean) => CollectionReader;
  /** Runs a function in the caller's transaction, or else in a new one. */
  readonly transact: <Result>(run: (tx: Tx) => Promise<Result>, call: CallOptions) => Promise<Result>;
}

export function storeScope(store: Store, name: string): Scope {
  const hooks = hooksOf(store);
  return {
    isTransaction: false,
    reader(call, atomic = false) {
      hooks?.noteRead(`A read of ${name}`, `${name}.in(tx)`);
      return {
        get: (key) => store.get(key, call),
        getMany: (keys) => store.getMany(keys, atomic ? call : { ...call, atomic }),
        scan: (range) => store.scan({ ...range, ...call, ...latest }),
      };
    },
    transact: (run, call) => ownTransaction(store, run, call),
  };
}

export function snapshotReader(snapshot: Snapshot, call: CallOptions): CollectionReader {
  return {
    get: (key) => snapshot.get(key, call),
    getMany: (keys) => snapshot.getMany(keys, call),
    scan: (range) => snapshot.scan({ ...range, ...call }),
  };
}

/** The application has no `tx` for such a transaction, so its schema and the function of an update may call the store. */
export function ownTransaction<Result>(
  store: Store,
  run: (tx: Tx) => Promise<Result>,
  call: CallOptions,
): Promise<Result> {
  return store.transaction(run, { ...call, ...ownFunction });
}

export function transactionScope(tx: Tx, reader: TxReader = tx): Scope {
  return { isTransaction: true, reader: (call) => transactionReader(reader, call), transact: (run) => run(tx) };
}

/** As on a store, each read gets the whole timeout. One that the call gives up on remains a read of the transaction. */
function transactionReader(tx: TxReader, call: CallOptions): CollectionReader {
  const reader = tx as CollectionReader;
  if (new Deadline(call).isUnlimited) return reader;
  const wait = <Result>(read: Promise<Result>): Promise<Result> => abandonable(tx, new Deadline(call).wait(read));
  return {
    get: (key) => wait(reader.get(key)),
    getMany: (keys) => wait(reader.getMany(keys)),
    scan(range) {
      const entries = reader.scan(range)[Symbol.asyncIterator]();
      const limited: AsyncIterator<ScanEntry> = {
        next: () => wait(entries.next()),
        return: async () => entries.return?.() ?? { done: true, value: undefined },
      };
      return { [Symbol.asyncIterator]: () => limited };
    },
  };
}
