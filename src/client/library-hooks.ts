/**
 * What collections and queues may ask of a store and a transaction besides their public calls. The hooks only detect
 * mistakes of the application, take back the writes of a refused call, size pages, and
 * let a call finish while the store closes. They are found by registered
 * symbols, because the store may come from another copy of the client. An application's test double has none.
 */

export const libraryHooks = Symbol.for('flotilla.libraryHooks');

export const flexibleSizeMark = Symbol.for('flotilla.flexibleSize');

/**
 * Spread into the options of `scan` or `page` by a library that has chosen the `pageSize` or the page's `limit` itself.
 * If a node allows less, the store then makes smaller requests instead of failing.
 */
export const flexibleSize = { [flexibleSizeMark]: true } as const;

/**
 * A function under this symbol in the options of `page` gets the id of a snapshot that shows the page's whole range at the
 * page's instant, and must release it. It is not called for a last page, or while a member runs 0.9. The page may be short.
 */
export const snapshotListener = Symbol.for('flotilla.snapshotListener');

/** The symbols that a copy of a listing's options must keep. */
export const listingHooks = [flexibleSizeMark, snapshotListener] as const;

export const verifiedByReaderMark = Symbol.for('flotilla.verifiedByReader');

/**
 * Spread into the options of `backup` by a reader that verifies the file itself. The store then does not decompress it
 * to find its end, which would add half to that reader's CPU time.
 */
export const verifiedByReader = { [verifiedByReaderMark]: true } as const;

export const ownFunctionMark = Symbol.for('flotilla.ownFunction');

/**
 * Spread into the options of `transaction` by a library whose function never hands `tx` to the application. Calls on the
 * store are then not refused inside it, which also saves the cost of an async context.
 */
export const ownFunction = { [ownFunctionMark]: true } as const;

/** Where a store or transaction keeps its keys. */
export interface KeyHome {
  /** The same object for a store, its namespaces and their transactions. */
  readonly connection: object;
  /** The prefix of the namespace, in Latin-1. */
  readonly namespace: string;
  /** Undefined until the store has reached its cluster. */
  readonly clusterId: () => string | undefined;
}

export interface StoreHooks extends KeyHome {
  /** Throws `invalid_argument` if it is called inside a transaction's function. */
  readonly checkOutside: (call: string, instead: string) => void;
  /** Inside a transaction's function, it fails that transaction, and lets the read go ahead. */
  readonly noteRead: (call: string, instead: string) => void;
  /**
   * Begins a call that consists of several, and returns its end. Throws `closed` while the store closes. A plain `close()`
   * waits only for a `write`.
   */
  readonly beginCall: (kind?: 'write') => () => void;
}

export interface TxHooks extends KeyHome {
  /** Makes the commit wait for a call. The transaction fails with the call's error if the application ignores it. */
  readonly include: <Result>(call: Promise<Result>) => Promise<Result>;
  /**
   * Runs a call that only reads, through a reader with the methods `get`, `getMany` and `scan` of `tx`. Like a read of
   * `tx`, the call counts only once something awaits it.
   */
  readonly read: <Result>(call: (reader: object) => Promise<Result>) => Promise<Result>;
  /** Runs a synchronous function, and takes back its writes if it throws. */
  readonly allOrNothing: (write: () => void) => void;
  /** Adds a guard to the commit of this run of the transaction's function. */
  readonly guardCommit: (guard: CommitGuard) => void;
}

/** For writes that depend on something which the commit does not compare. A step that need not wait returns no promise. */
export interface CommitGuard {
  /** Called just before the commit. If it returns false, the transaction's function runs again. */
  readonly mayCommit: () => boolean | Promise<boolean>;
  /** Called once the commit has been applied. The transaction waits for it, so it must not reject. */
  readonly committed: () => Promise<void> | undefined;
}
