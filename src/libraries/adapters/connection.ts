/** The client of one adapter. `close` lets its calls in flight finish, as Level and Keyv expect. */
import { connect, type ConnectOptions, type Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { libraryHooks, type StoreHooks } from '../../client/library-hooks.ts';

/** Addresses for `connect`, or a store. Structural, so that a store from `flotilla` fits an adapter of `flotilla-client`. */
export type Source = string | readonly string[] | Pick<Store, 'get' | 'getMany' | 'set' | 'delete' | 'txn' | 'scan'>;

export class AdapterConnection {
  readonly store: Store;
  /** A store that the application passed stays open. */
  readonly #ownsStore: boolean;
  readonly #inFlight = new Set<Promise<unknown>>();

  /** Throws a FlotillaError for an invalid address or option. Opens no socket yet. */
  constructor(source: Source, options: ConnectOptions) {
    if (source instanceof Promise)
      throw invalidArgument("The store is a promise. Await it, as in await open('./data').");
    // Not `instanceof`: the store may come from another copy of the client.
    this.#ownsStore = typeof (Object(source) as { txn?: unknown }).txn !== 'function';
    const [option] = this.#ownsStore ? [] : Object.keys(Object(options) as object);
    if (option !== undefined) {
      throw invalidArgument(`${option} cannot be used with a store. Pass connection options to connect or open.`);
    }
    this.store = this.#ownsStore ? connect(source as string, options) : (source as Store);
  }

  /** Runs a read of the adapter, which may consist of several calls of the store. */
  read<Result>(call: (store: Store) => Promise<Result>): Promise<Result> {
    return this.#run(call);
  }

  /** Like `read`, but a store that closes lets all of its calls finish first. */
  write<Result>(call: (store: Store) => Promise<Result>): Promise<Result> {
    return this.#run(call, 'write');
  }

  /** No host library knows of transactions, so an adapter's calls are never part of one. */
  outsideTransaction<Result>(start: () => Result): Result {
    // A `Source` need not have the method.
    return 'outsideTransaction' in (this.store as Partial<Store>) ? this.store.outsideTransaction(start) : start();
  }

  /** Waits only for the calls that have already started, so that a busy caller cannot delay it forever. */
  async close(): Promise<void> {
    await Promise.allSettled(this.#inFlight);
    if (this.#ownsStore) await this.store.close();
  }

  async #run<Result>(call: (store: Store) => Promise<Result>, kind?: 'write'): Promise<Result> {
    const end = hooksOf(this.store)?.beginCall(kind);
    let result: Promise<Result> | undefined;
    try {
      result = this.outsideTransaction(() => call(this.store));
      this.#inFlight.add(result);
      return await result;
    } finally {
      if (result !== undefined) this.#inFlight.delete(result);
      end?.();
    }
  }
}

/** Undefined for an application's test double. */
export function hooksOf(store: Store): StoreHooks | undefined {
  return Reflect.get(store, libraryHooks) as StoreHooks | undefined;
}
