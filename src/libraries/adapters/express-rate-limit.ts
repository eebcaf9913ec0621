/**
 * A store for express-rate-limit:
 *
 *     app.use(rateLimit({ store: new FlotillaRateLimitStore(connect('localhost:7001')), windowMs: 60_000, limit: 100 }));
 *
 * A client's window is a counter that expires `windowMs` after its first hit. TTLs pause while the cluster is down, so
 * the window's end is also stored in the counter's content type, which increments keep. A counter that version 0.2
 * created has only its TTL.
 *
 * The content type also has the window's length, because a limiter that counted in a shorter window would lose its limit.
 * A limiter that finds a counter of another length at `CLIENT` counts at `window=MS/CLIENT` instead, until
 * that window ends. A counter without a length, as versions before 0.9 create it, serves every limiter.
 *
 * This module imports nothing from `express-rate-limit`, not even types.
 */
import { createHash } from 'node:crypto';
import { ttlMsMax } from '../../api/ttl.ts';
import type { Entry, SetOptions, SetResult, Store } from '../../client/connect.ts';
import { invalidArgument, type FlotillaError } from '../../client/flotilla-error.ts';
import { maybeSet } from '../common/conditional-set.ts';
import { latest } from '../common/latest.ts';
import type { AdapterConnection } from './connection.ts';
import { checkOptions, connectionOn } from './express-arguments.ts';
import { CircuitBreaker, warn } from './outage.ts';
import { PendingWrites } from './pending-writes.ts';
import { defaultPrefix, PrefixClaim } from './rate-limit-prefixes.ts';

export interface FlotillaRateLimitStoreOptions {
  /**
   * The start of every key. Only one limiter on a store may omit it, and gets `rate-limit/`. Limiters with the same prefix
   * and the same window share their counts.
   */
  readonly prefix?: string;
}

export interface RateLimitHits {
  readonly totalHits: number;
  readonly resetTime: Date | undefined;
}

/** Structural, so that a store from `flotilla` fits the adapter of `flotilla-client`. */
type RateLimitStoreCalls = Pick<Store, 'get' | 'increment' | 'delete' | 'scan'>;

/** Where a limiter counts a client's hits. The entry may be that of a window that has ended. */
interface Counter {
  readonly key: string;
  readonly entry: Entry | undefined;
}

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
  /** The keys on which a put that starts a window is in flight. */
  readonly #starting = new Set<string>();
  #windowMs: number | undefined;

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
  constructor(store: RateLimitStoreCalls, options: FlotillaRateLimitStoreOptions = {}) {
    this.#connection = connectionOn(store, 'FlotillaRateLimitStore');
    checkOptions(options, ['prefix']);
    this.#store = this.#connection.store;
    this.#claim = new PrefixClaim(this.#store, options.prefix);
    this.prefix = options.prefix ?? defaultPrefix;
  }

  /**
   * Called by the middleware. A hit does not name its middleware, so an instance that serves several uses the longest
   * window, which lifts no limit.
   */
  init({ windowMs }: { readonly windowMs: number }): void {
    if (!(windowMs > 0 && windowMs <= ttlMsMax)) throw invalidArgument('windowMs must be between 1 ms and ten years.');
    this.#windowMs = Math.max(this.#windowMs ?? 0, Math.ceil(windowMs));
  }

  async get(client: string): Promise<RateLimitHits | undefined> {
    const key = this.#key(client);
    const { entry } = await this.#connection.read(() => this.#afterPending(key, () => this.#findCounter(key)));
    if (entry === undefined || !isRunning(entry)) return undefined;
    return { totalHits: Math.max(0, Number(entry.text())), resetTime: resetTimeOf(endOf(entry), entry.expiresAt) };
  }

  async increment(client: string): Promise<RateLimitHits> {
    const [key, windowMs] = [this.#key(client), this.#windowMs];
    if (windowMs === undefined) {
      throw invalidArgument('The store has no window. Pass it to rateLimit({ store }) with a valid windowMs.');
    }
    const count = async (): Promise<RateLimitHits> => this.#countHit(await this.#findCounter(key), windowMs);
    return this.#connection.write(() => this.#afterPending(key, count));
  }

  /**
   * Never rejects: older versions of the middleware call it from an event listener, where a rejection ends the
   * process. After a failure the hit stays counted until its window ends.
   */
  async decrement(client: string): Promise<void> {
    const key = this.#key(client);
    const undo = async (): Promise<void> => this.#undoHit((await this.#findCounter(key)).key);
    const done = this.#connection.write(() => this.#breaker.run(key, undo)).catch(warn);
    this.#pending.add(key, done);
    await done;
  }

  resetKey(client: string): Promise<void> {
    const key = this.#key(client);
    return this.#reset(key, async () => this.#store.delete((await this.#findCounter(key)).key));
  }

  /** Deletes the counters under the prefix, except those of this store's limiters with a longer one. Not atomic. */
  resetAll(): Promise<void> {
    return this.#reset(allKeys, () => this.#deleteCounters());
  }

  /** Lets another limiter on the store take the default prefix. The counts stay, and the store stays open. */
  shutdown(): void {
    this.#claim.release();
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
    for await (const { keyText, expiresAt, text } of this.#store.scan(prefix, latest)) {
      const isCounter = expiresAt !== undefined && /^-?\d+$/.test(text());
      if (isCounter && !nested.some((other) => keyText.startsWith(other))) keys.push(keyText);
      if (keys.length === deletesInFlightMax) await deleteListed();
    }
    await deleteListed();
  }

  async #findCounter(key: string): Promise<Counter> {
    const windowMs = this.#windowMs;
    const entry = await this.#store.get(key);
    if (windowMs === undefined || (isRunning(entry) && windowOf(entry) === windowMs)) return { key, entry };
    // The counter that displaced this limiter may have ended since, so a free key does not mean that there are no hits.
    const windowKey = this.#windowKey(key, windowMs);
    const displaced = await this.#store.get(windowKey);
    const isDisplaced = isRunning(displaced) || (isRunning(entry) && hasOtherWindow(entry, windowMs));
    return isDisplaced ? { key: windowKey, entry: displaced } : { key, entry };
  }

  async #countHit({ key, entry }: Counter, windowMs: number): Promise<RateLimitHits> {
    const ttl = `${windowMs}ms`;
    if (entry !== undefined && isRunning(entry)) {
      const { value, expiresAt } = await this.#store.increment(key, { ttl });
      return { totalHits: Math.max(1, Number(value)), resetTime: resetTimeOf(endOf(entry), expiresAt) };
    }
    // Of concurrent first hits, one starts the window and the others count in it.
    const end = Date.now() + windowMs;
    const contentType = `text/plain; charset=utf-8; window=${windowMs}; reset=${end}`;
    const first = await this.#maybeStartWindow({ key, entry }, { ttl, contentType });
    if (first !== undefined) return { totalHits: 1, resetTime: resetTimeOf(end, first.expiresAt) };
    const { results } = await this.#store.txn({
      compare: [{ key, etag: entry?.etag ?? null }],
      then: [{ op: 'put', key, value: '1', ttl, contentType }],
      else: [
        { op: 'increment', key, ttl },
        { op: 'get', key },
      ],
    });
    const [result, started] = results;
    if (result.type === 'increment' && started.type === 'get' && hasOtherWindow(started.entry, windowMs)) {
      await this.#undoHit(key);
      const windowKey = this.#windowKey(key, windowMs);
      return this.#countHit({ key: windowKey, entry: await this.#store.get(windowKey) }, windowMs);
    }
    const totalHits = result.type === 'increment' ? Math.max(1, Number(result.value)) : 1;
    return { totalHits, resetTime: resetTimeOf(end, result.expiresAt) };
  }

  /**
   * Most first hits have no rival, and need only a put. Undefined if this one has a rival, and nothing was written. Of a
   * burst only the first tries, because the puts of the others would fail.
   */
  async #maybeStartWindow({ key, entry }: Counter, options: SetOptions): Promise<SetResult | undefined> {
    if (this.#starting.has(key)) return undefined;
    const condition = entry === undefined ? ({ ifNoneMatch: '*' } as const) : { ifMatch: entry.etag };
    this.#starting.add(key);
    return maybeSet(this.#store, key, '1', { ...options, ...condition }).finally(() => this.#starting.delete(key));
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

  /**
   * A key generator may return a number, or text with a lone surrogate, which `Buffer.from` replaces. A name that looks
   * like the result of `#windowKey` is hashed, so that a request cannot choose the counter of another window.
   */
  #key(client: unknown): string {
    const bytes = Buffer.from(String(client));
    const name = bytes.toString();
    const isHashed = bytes.length > clientKeyBytesMax || /^window=\d+\//.test(name);
    return this.prefix + (isHashed ? createHash('sha256').update(bytes).digest('hex') : name);
  }

  #windowKey(key: string, windowMs: number): string {
    return `${this.prefix}window=${windowMs}/${key.slice(this.prefix.length)}`;
  }
}

export default FlotillaRateLimitStore;

/** The end of the counter's window in ms since the epoch, if it is stored. */
function endOf({ contentType }: Entry): number {
  return Number(/; reset=(\d+)$/.exec(contentType)?.[1] ?? Infinity);
}

/** The length of the counter's window in ms, if it is stored. */
function windowOf(entry: Entry | undefined): number | undefined {
  const length = /; window=(\d+);/.exec(entry?.contentType ?? '')?.[1];
  return length === undefined ? undefined : Number(length);
}

function hasOtherWindow(entry: Entry | undefined, windowMs: number): boolean {
  return (windowOf(entry) ?? windowMs) !== windowMs;
}

function isRunning(entry: Entry | undefined): boolean {
  return entry !== undefined && endOf(entry) > Date.now();
}

/** The earlier of the two. An `end` that has just passed belongs to the window before the one that counted the hit. */
function resetTimeOf(end: number, expiresAt: Date | undefined): Date | undefined {
  return end > Date.now() && end < (expiresAt?.getTime() ?? Infinity) ? new Date(end) : expiresAt;
}
