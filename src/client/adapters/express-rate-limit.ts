/**
 * A store for express-rate-limit:
 *
 *     app.use(rateLimit({ store: new FlotillaRateLimitStore(connect('localhost:7001')), windowMs: 60_000, limit: 100 }));
 *
 * A client's window is a counter that expires `windowMs` after its first hit. TTLs pause while the cluster is down, so
 * the window's end is also stored in the counter's content type, which increments keep. A counter that version 0.2
 * created has only its TTL.
 *
 * This module imports nothing from `express-rate-limit`, not even types.
 */
import { createHash } from 'node:crypto';
import { ttlMsMax } from '../../api/ttl.ts';
import type { Entry, Store } from '../connect.ts';
import { invalidArgument, type FlotillaError } from '../flotilla-error.ts';
import type { AdapterConnection } from './connection.ts';
import { checkOptions, connectionOn } from './express-arguments.ts';
import { CircuitBreaker, warn } from './outage.ts';
import { PendingWrites } from './pending-writes.ts';
import { defaultPrefix, PrefixClaim } from './rate-limit-prefixes.ts';

export interface FlotillaRateLimitStoreOptions {
  /**
   * The start of every key. Only one limiter on a store may omit it, and gets `rate-limit/`. Limiters with the same prefix
   * share their counts, and need the same window.
   */
  readonly prefix?: string;
}

export interface RateLimitHits {
  readonly totalHits: number;
  readonly resetTime: Date | undefined;
}

/** Structural, so that a store from `flotilla` fits the adapter of `flotilla-client`. */
type Calls = Pick<Store, 'get' | 'increment' | 'delete' | 'scan'>;

/** A longer client key is hashed. It may come from a request, which must not be able to make the store fail. */
const clientKeyBytesMax = 256;
/** Stands for `resetAll` among the pending writes. No key is empty, because no prefix is. */
const allKeys = '';
/** The limit for `resetAll`. */
const deletesInFlightMax = 256;

/** Does not close the store that it is given. Methods other than `decrement` reject with a FlotillaError. */
export class FlotillaRateLimitStore {
  /** The middleware reads these two to detect a request that is counted twice. */
  readonly prefix: string;
  readonly localKeys = false;
  readonly #connection: AdapterConnection;
  readonly #store: Store;
  readonly #claim: PrefixClaim;
  /** Decrements and resets, which the middleware and applications do not await. */
  readonly #pending = new PendingWrites();
  readonly #breaker = new CircuitBreaker((key) => this.#store.get(key));
  #windowMs: number | undefined;
  /** Version 8 of the middleware only logs an error of `init`, so every hit repeats it. */
  #initError: FlotillaError | undefined;

  /**
   * `store` comes from `connect` or `open`. Throws a FlotillaError (`invalid_argument`).
   *
   * @example
   * ```ts
   * import express from 'express';
   * import { rateLimit } from 'express-rate-limit';
   * import { FlotillaRateLimitStore } from 'flotilla/express-rate-limit';
   *
   * const app = express();
   * const hits = new FlotillaRateLimitStore(store, { prefix: 'rate-limit/login/' });
   * app.use('/login', rateLimit({ store: hits, windowMs: 60_000, limit: 5 }));
   * ```
   */
  constructor(store: Calls, options: FlotillaRateLimitStoreOptions = {}) {
    this.#connection = connectionOn(store, 'FlotillaRateLimitStore');
    checkOptions(options, ['prefix']);
    this.#store = this.#connection.store;
    this.#claim = new PrefixClaim(this.#store, options.prefix);
    this.prefix = options.prefix ?? defaultPrefix;
  }

  /** Called by the middleware. */
  init({ windowMs }: { readonly windowMs: number }): void {
    if (!(windowMs > 0 && windowMs <= ttlMsMax)) throw invalidArgument('windowMs must be between 1 ms and ten years.');
    try {
      this.#claim.setWindow(Math.ceil(windowMs));
    } catch (error) {
      this.#initError = error as FlotillaError;
      throw error;
    }
    this.#windowMs = Math.ceil(windowMs);
  }

  async get(client: string): Promise<RateLimitHits | undefined> {
    const key = this.#key(client);
    const entry = await this.#connection.read(() => this.#afterPending(key, () => this.#store.get(key)));
    if (entry === undefined || hasEnded(entry)) return undefined;
    return { totalHits: Math.max(0, Number(entry.text())), resetTime: resetTimeOf(endOf(entry), entry.expiresAt) };
  }

  async increment(client: string): Promise<RateLimitHits> {
    if (this.#initError !== undefined) throw this.#initError;
    const [key, windowMs] = [this.#key(client), this.#windowMs];
    if (windowMs === undefined) {
      throw invalidArgument('The store has no window. Pass it to rateLimit({ store }) with a valid windowMs.');
    }
    return this.#connection.write(() => this.#afterPending(key, () => this.#countHit(key, windowMs)));
  }

  /**
   * Never rejects: older versions of the middleware call it from an event listener, where a rejection ends the
   * process. After a failure the hit stays counted until its window ends.
   */
  async decrement(client: string): Promise<void> {
    const key = this.#key(client);
    const done = this.#connection.write(() => this.#breaker.run(key, () => this.#undoHit(key))).catch(warn);
    this.#pending.add(key, done);
    await done;
  }

  resetKey(client: string): Promise<void> {
    const key = this.#key(client);
    return this.#reset(key, () => this.#store.delete(key));
  }

  /** Deletes the counters under the prefix, except those of this store's limiters with a longer one. Not atomic. */
  resetAll(): Promise<void> {
    return this.#reset(allKeys, () => this.#deleteCounters());
  }

  async #deleteCounters(): Promise<void> {
    const { prefix } = this;
    if (/[\p{L}\p{N}]$/u.test(prefix)) {
      const quoted = JSON.stringify(prefix);
      throw invalidArgument(
        `resetAll would also reset limiters whose prefix starts with ${quoted}. If that is intended, call ` +
          `store.deletePrefix(${quoted}). Otherwise end the prefix with a slash, which starts new counts.`,
      );
    }
    const nested = this.#claim.nestedPrefixes();
    const keys: string[] = [];
    const deleteListed = (): Promise<unknown> => Promise.all(keys.splice(0).map((key) => this.#store.delete(key)));
    for await (const { keyText, expiresAt, text } of this.#store.scan(prefix)) {
      const isCounter = expiresAt !== undefined && /^-?\d+$/.test(text());
      if (isCounter && !nested.some((other) => keyText.startsWith(other))) keys.push(keyText);
      if (keys.length === deletesInFlightMax) await deleteListed();
    }
    await deleteListed();
  }

  async #countHit(key: string, windowMs: number): Promise<RateLimitHits> {
    const ttl = `${windowMs}ms`;
    const entry = await this.#store.get(key);
    this.#claim.checkHit(windowMs);
    if (entry !== undefined && !hasEnded(entry)) {
      const { value, expiresAt } = await this.#store.increment(key, { ttl });
      return { totalHits: Math.max(1, Number(value)), resetTime: resetTimeOf(endOf(entry), expiresAt) };
    }
    // Of concurrent first hits, one starts the window and the others count in it.
    const end = Date.now() + windowMs;
    const { results } = await this.#store.txn({
      compare: [{ key, etag: entry?.etag ?? null }],
      then: [{ op: 'put', key, value: '1', ttl, contentType: `text/plain; charset=utf-8; reset=${end}` }],
      else: [{ op: 'increment', key, ttl }],
    });
    const [result] = results;
    const totalHits = result.type === 'increment' ? Math.max(1, Number(result.value)) : 1;
    return { totalHits, resetTime: resetTimeOf(end, result.expiresAt) };
  }

  /**
   * The hit may belong to a window that has ended or was reset, so this never starts a window, and it undoes a step
   * below zero. A compare-and-set would avoid that step, but would starve while the client keeps sending requests.
   */
  async #undoHit(key: string): Promise<void> {
    try {
      const { value } = await this.#store.increment(key, { by: -1, ifMatch: '*' });
      if (Number(value) < 0) await this.#store.increment(key, { ifMatch: '*' });
    } catch (error) {
      if ((error as FlotillaError).code !== 'precondition_failed') throw error;
    }
  }

  /**
   * The middleware declares that `resetKey` returns nothing, so applications do not await it. The returned promise
   * therefore already has a handler, which an `async` method's own promise would not have.
   */
  #reset(key: string, remove: () => Promise<unknown>): Promise<void> {
    const done = this.#connection.write(remove).then(() => undefined);
    this.#pending.add(key, done.catch(warn));
    return done;
  }

  #afterPending<Result>(key: string, call: () => Promise<Result>): Promise<Result> {
    return this.#pending.after([key, allKeys], () => this.#breaker.run(key, call));
  }

  /** A key generator may return a number, or text with a lone surrogate, which `Buffer.from` replaces. */
  #key(client: unknown): string {
    const bytes = Buffer.from(String(client));
    const name = bytes.length > clientKeyBytesMax ? createHash('sha256').update(bytes).digest('hex') : bytes.toString();
    return this.prefix + name;
  }
}

export default FlotillaRateLimitStore;

/** The end of the counter's window in ms since the epoch, if it is stored. */
function endOf({ contentType }: Entry): number {
  return Number(/; reset=(\d+)$/.exec(contentType)?.[1] ?? Infinity);
}

function hasEnded(entry: Entry): boolean {
  return endOf(entry) <= Date.now();
}

/** The earlier of the two. An `end` that has just passed belongs to the window before the one that counted the hit. */
function resetTimeOf(end: number, expiresAt: Date | undefined): Date | undefined {
  return end > Date.now() && end < (expiresAt?.getTime() ?? Infinity) ? new Date(end) : expiresAt;
}
