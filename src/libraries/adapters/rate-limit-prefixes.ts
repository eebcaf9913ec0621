/** Keeps the rate limiters of a connection from sharing or resetting each other's counters by accident. */
import type { Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { hooksOf } from './connection.ts';

export const defaultPrefix = 'rate-limit/';

/** The prefixes in use, including the store's namespace, each with the claim that has it as its default, if any. */
type PrefixUses = Map<string, PrefixClaim | undefined>;

const usesByConnection = new WeakMap<object, PrefixUses>();

/** One limiter's claim on its prefix. */
export class PrefixClaim {
  readonly #uses: PrefixUses;
  readonly #prefix: string;
  /** Includes the store's namespace, and is in Latin-1 like it. */
  readonly #storedPrefix: string;

  /** `prefix` is undefined if the application chose none. Throws a FlotillaError (`invalid_argument`). */
  constructor(store: Store, prefix: string | undefined) {
    const { connection = store, namespace = '' } = hooksOf(store) ?? {};
    this.#prefix = prefix ?? defaultPrefix;
    this.#storedPrefix = namespace + Buffer.from(this.#prefix).toString('latin1');
    this.#uses = usesByConnection.get(connection) ?? new Map<string, PrefixClaim | undefined>();
    const holder = this.#uses.get(this.#storedPrefix);
    if (prefix === undefined && holder !== undefined) {
      throw invalidArgument(
        'Another rate limiter on this store has the default prefix, so the two would share their counts. Give this ' +
          "one its own prefix, as in { prefix: 'rate-limit/login/' }. If it replaces the other, as when tests create " +
          `the application again, pass { prefix: '${defaultPrefix}' } or call the other's shutdown() first.`,
      );
    }
    this.#uses.set(this.#storedPrefix, prefix === undefined ? this : holder);
    usesByConnection.set(connection, this.#uses);
  }

  /** The prefix stays known, because its counters outlast the limiter. */
  release(): void {
    if (this.#uses.get(this.#storedPrefix) === this) this.#uses.set(this.#storedPrefix, undefined);
  }

  /** The prefixes of the connection's other limiters that start with this one, as keys of this limiter's store. */
  nestedPrefixes(): string[] {
    const own = this.#storedPrefix;
    return [...this.#uses.keys()]
      .filter((other) => other !== own && other.startsWith(own))
      .map((other) => this.#prefix + Buffer.from(other.slice(own.length), 'latin1').toString());
  }
}
