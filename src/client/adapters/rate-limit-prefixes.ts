/**
 * Keeps the rate limiters of a process from sharing counters by accident. A counter has the window of the limiter that
 * created it, so a limiter with a short window would lift the limit of one with a long window.
 */
import type { Store } from '../connect.ts';
import { invalidArgument, type FlotillaError } from '../flotilla-error.ts';
import { hooksOf } from './connection.ts';

export const defaultPrefix = 'rate-limit/';

/** What the limiters with one prefix on one connection have in common. */
interface PrefixUse {
  /** One of them was created without the option `prefix`. */
  isDefault: boolean;
  windowMs: number | undefined;
}

/** By connection, and then by the prefix including the store's namespace. */
const usesByConnection = new WeakMap<object, Map<string, PrefixUse>>();
/** By cluster and prefix, the number of the last hit in each window, in the order in which the windows were first used. */
const lastHitsByPrefix = new Map<string, Map<number, number>>();
let hits = 0;

/** One limiter's claim on its prefix. Methods throw a FlotillaError (`invalid_argument`). */
export class PrefixClaim {
  readonly #uses: Map<string, PrefixUse>;
  readonly #use: PrefixUse;
  readonly #prefix: string;
  /** Includes the store's namespace, and is in Latin-1 like it. */
  readonly #storedPrefix: string;
  readonly #clusterId: () => string | undefined;

  /** `prefix` is undefined if the application chose none. */
  constructor(store: Store, prefix: string | undefined) {
    const { connection = store, namespace = '', clusterId = () => undefined } = hooksOf(store) ?? {};
    this.#prefix = prefix ?? defaultPrefix;
    this.#storedPrefix = namespace + Buffer.from(this.#prefix).toString('latin1');
    this.#clusterId = clusterId;
    this.#uses = usesByConnection.get(connection) ?? new Map<string, PrefixUse>();
    this.#use = this.#uses.get(this.#storedPrefix) ?? { isDefault: false, windowMs: undefined };
    if (prefix === undefined && this.#use.isDefault) {
      throw invalidArgument(
        'Another rate limiter on this store has the default prefix, so the two would share their counts. Give this ' +
          `one its own prefix, as in { prefix: 'rate-limit/login/' }. To share them, pass { prefix: '${defaultPrefix}' }.`,
      );
    }
    this.#use.isDefault ||= prefix === undefined;
    this.#uses.set(this.#storedPrefix, this.#use);
    usesByConnection.set(connection, this.#uses);
  }

  setWindow(windowMs: number): void {
    this.#use.windowMs ??= windowMs;
    if (this.#use.windowMs !== windowMs) throw this.#conflict(this.#use.windowMs, windowMs);
  }

  /**
   * Detects a limiter on another connection to the same cluster, which is known only after a call. That limiter may
   * have been left behind by a reloaded module, so it counts only if it had a hit since this window's previous one.
   */
  checkHit(windowMs: number): void {
    const clusterId = this.#clusterId();
    if (clusterId === undefined) return;
    const id = `${clusterId} ${this.#storedPrefix}`;
    const lastHits = lastHitsByPrefix.get(id) ?? new Map<number, number>();
    const previousHit = lastHits.get(windowMs) ?? Infinity;
    hits += 1;
    lastHitsByPrefix.set(id, lastHits.set(windowMs, hits));
    for (const [earlierWindowMs, lastHit] of lastHits) {
      if (earlierWindowMs === windowMs) return;
      if (lastHit > previousHit) throw this.#conflict(earlierWindowMs, windowMs);
    }
  }

  /** The prefixes of the connection's other limiters that start with this one, as keys of this limiter's store. */
  nestedPrefixes(): string[] {
    const own = this.#storedPrefix;
    return [...this.#uses.keys()]
      .filter((other) => other !== own && other.startsWith(own))
      .map((other) => this.#prefix + Buffer.from(other.slice(own.length), 'latin1').toString());
  }

  #conflict(oneMs: number, otherMs: number): FlotillaError {
    return invalidArgument(
      `Rate limiters with windows of ${oneMs} ms and ${otherMs} ms both count under ${JSON.stringify(this.#prefix)}, ` +
        'so one would lift the limit of the other. Give each a FlotillaRateLimitStore with its own prefix.',
    );
  }
}
