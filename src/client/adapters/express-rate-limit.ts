/**
 * A store for express-rate-limit:
 *
 *     app.use(rateLimit({ store: new FlotillaRateLimitStore(connect('localhost:7001')), windowMs: 60_000, limit: 100 }));
 *
 * A client's window is a counter that expires `windowMs` after its first hit. This module imports nothing from
 * `express-rate-limit`, not even types.
 */
import { createHash } from 'node:crypto';
import { ttlMsMax } from '../../api/ttl.ts';
import type { Store } from '../connect.ts';
import { invalidArgument, type FlotillaError } from '../flotilla-error.ts';
import { checkOptions, checkStore } from './express-arguments.ts';

export interface FlotillaRateLimitStoreOptions {
  /** The start of every key. Limiters with the same prefix share their counts. Default `rate-limit/`. */
  readonly prefix?: string | undefined;
}

export interface RateLimitHits {
  readonly totalHits: number;
  readonly resetTime: Date | undefined;
}

/** Structural, so that a store from `flotilla` fits the adapter of `flotilla-client`. */
type Calls = Pick<Store, 'get' | 'increment' | 'delete' | 'deletePrefix'>;

/** A longer client key is hashed. It may come from a request, which must not be able to make the store fail. */
const clientKeyBytesMax = 256;

/** Does not close the store that it is given. Methods reject with a FlotillaError. */
export class FlotillaRateLimitStore {
  /** The middleware reads these two to detect a request that is counted twice. */
  readonly prefix: string;
  readonly localKeys = false;
  readonly #store: Calls;
  #windowMs: number | undefined;

  /** `store` comes from `connect` or `open`. Throws a FlotillaError (`invalid_argument`). */
  constructor(store: Calls, options: FlotillaRateLimitStoreOptions = {}) {
    checkStore(store, 'FlotillaRateLimitStore');
    checkOptions(options, ['prefix']);
    this.#store = store;
    this.prefix = options.prefix ?? 'rate-limit/';
  }

  /** Called by the middleware. */
  init({ windowMs }: { readonly windowMs: number }): void {
    if (!(windowMs > 0 && windowMs <= ttlMsMax)) throw invalidArgument('windowMs must be between 1 ms and ten years.');
    this.#windowMs = Math.ceil(windowMs);
  }

  async get(client: string): Promise<RateLimitHits | undefined> {
    const entry = await this.#store.get(this.#key(client));
    return entry && { totalHits: Math.max(0, Number(entry.text())), resetTime: entry.expiresAt };
  }

  async increment(client: string): Promise<RateLimitHits> {
    if (this.#windowMs === undefined) {
      throw invalidArgument('The store has no window. Pass it to rateLimit({ store }) with a valid windowMs.');
    }
    const { value, expiresAt } = await this.#store.increment(this.#key(client), { ttl: `${this.#windowMs}ms` });
    return { totalHits: Math.max(1, Number(value)), resetTime: expiresAt };
  }

  /**
   * The hit may belong to a window that has ended or was reset, so this never starts a window, and it undoes a step
   * below zero. A compare-and-set would avoid that step, but would starve while the client keeps sending requests.
   */
  async decrement(client: string): Promise<void> {
    const key = this.#key(client);
    try {
      const { value } = await this.#store.increment(key, { by: -1, ifMatch: '*' });
      if (Number(value) < 0) await this.#store.increment(key, { ifMatch: '*' });
    } catch (error) {
      if ((error as FlotillaError).code !== 'precondition_failed') throw error;
    }
  }

  async resetKey(client: string): Promise<void> {
    await this.#store.delete(this.#key(client));
  }

  /** Not atomic. */
  async resetAll(): Promise<void> {
    await this.#store.deletePrefix(this.prefix);
  }

  /** A key generator may return a number, or text with a lone surrogate, which `Buffer.from` replaces. */
  #key(client: unknown): string {
    const bytes = Buffer.from(String(client));
    const name = bytes.length > clientKeyBytesMax ? createHash('sha256').update(bytes).digest('hex') : bytes.toString();
    return this.prefix + name;
  }
}

export default FlotillaRateLimitStore;
