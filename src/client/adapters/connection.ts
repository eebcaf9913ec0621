/** The client of one adapter. Unlike `Store.close`, `close` lets calls in flight finish, as Level and Keyv expect. */
import { connect, type ConnectOptions, type Store } from '../connect.ts';

export class Connection {
  readonly #store: Store;
  readonly #inFlight = new Set<Promise<unknown>>();

  /** Throws a FlotillaError for an invalid address or option. Opens no socket yet. */
  constructor(servers: string | readonly string[], options: ConnectOptions) {
    this.#store = connect(servers, options);
  }

  async run<Result>(call: (store: Store) => Promise<Result>): Promise<Result> {
    const result = call(this.#store);
    this.#inFlight.add(result);
    try {
      return await result;
    } finally {
      this.#inFlight.delete(result);
    }
  }

  /** Waits only for the calls that have already started, so that a busy caller cannot delay it forever. */
  async close(): Promise<void> {
    await Promise.allSettled(this.#inFlight);
    await this.#store.close();
  }
}
