/** Addresses for `connect`, or a store. Structural, so that a store from `flotilla` fits an adapter of `flotilla-client`. */
export type Source = string | readonly string[] | Pick<Store, 'get' | 'getMany' | 'set' | 'delete' | 'txn' | 'scan'>;

/** The client of one adapter. `close` lets its calls in flight finish, as Level and Keyv expect. */
import { connect, type ConnectOptions, type Store } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { libraryHooks, type StoreHooks } from '../library-hooks.ts';

export class AdapterConnection {
  readonly #store: Store;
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
    this.#store = this.#ownsStore ? connect(source as string, options) : (source as Store);
  }

  async run<Result>(call: (store: Store) => Promise<Result>): Promise<Result> {
    // The call may consist of several, all of which a store that drains must let finish.
    const end = (Reflect.get(this.#store, libraryHooks) as StoreHooks | undefined)?.beginCall?.();
    let result: Promise<Result> | undefined;
    try {
      result = call(this.#store);
      this.#inFlight.add(result);
      return await result;
    } finally {
      if (result !== undefined) this.#inFlight.delete(result);
      end?.();
    }
  }

  /** Waits only for the calls that have already started, so that a busy caller cannot delay it forever. */
  async close(): Promise<void> {
    await Promise.allSettled(this.#inFlight);
    if (this.#ownsStore) await this.#store.close();
  }
}
