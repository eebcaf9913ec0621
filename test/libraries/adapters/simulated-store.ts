/** The calls that the adapters make, on a map whose TTLs follow the faked `Date` except during downtime. */
import { vi } from 'vitest';
import { parseTtl } from '../../../src/api/ttl.ts';
import { FlotillaError } from '../../../src/client/flotilla-error.ts';
import type { Comparison, IncrementOptions, SetOptions, Transaction } from '../../../src/client/options.ts';
import type { Store } from '../../../src/client/store.ts';

interface Stored {
  readonly value: string;
  readonly etag: string;
  readonly contentType: string;
  /** In log time. */
  readonly expiresAt: number;
}

export class SimulatedStore {
  /** Runs before each call takes effect, and may delay or fail it. */
  before: (method: string) => unknown = () => {};
  readonly #records = new Map<string, Stored>();
  #downtimeMs = 0;
  #revision = 0;

  readonly client = {
    get: this.#call('get', (key: string) => this.#get(key)),
    getMany: this.#call('get', (keys: string[]) => keys.map((key) => this.#get(key))),
    set: this.#call('set', this.#set.bind(this)),
    touch: this.#call('touch', this.#touch.bind(this)),
    increment: this.#call('increment', this.#increment.bind(this)),
    delete: this.#call('delete', this.#delete.bind(this)),
    deletePrefix: this.#call('delete', (prefix: string) => this.keys(prefix).map((key) => this.#delete(key))),
    count: this.#call('count', (prefix: string) => this.keys(prefix).length),
    txn: this.#call('txn', this.#txn.bind(this)),
    scan: this.#scan.bind(this),
    close: async () => {},
  } as unknown as Store;

  pass(ms: number, { down = false } = {}): void {
    vi.setSystemTime(Date.now() + ms);
    if (down) this.#downtimeMs += ms;
  }

  keys(prefix = ''): string[] {
    return [...this.#records.keys()].filter((key) => key.startsWith(prefix) && this.#live(key)).toSorted();
  }

  #call<Inputs extends unknown[]>(method: string, run: (...inputs: Inputs) => unknown) {
    return async (...inputs: Inputs): Promise<unknown> => {
      await this.before(method);
      return run(...inputs);
    };
  }

  #live(key: string): Stored | undefined {
    const stored = this.#records.get(key);
    return stored !== undefined && stored.expiresAt > Date.now() - this.#downtimeMs ? stored : undefined;
  }

  #expiryAfter(ttl: string | number | undefined): number {
    return ttl === undefined ? Infinity : Date.now() - this.#downtimeMs + parseTtl(String(ttl))!;
  }

  #get(key: string) {
    const stored = this.#live(key);
    if (stored === undefined) return undefined;
    const expiresAt = stored.expiresAt === Infinity ? undefined : new Date(stored.expiresAt + this.#downtimeMs);
    const json = (): unknown => JSON.parse(stored.value);
    return { ...stored, key, keyText: key, expiresAt, text: () => stored.value, json };
  }

  #set(key: string, value: string, options: SetOptions = {}) {
    const { ifMatch, ifNoneMatch } = options;
    const etag = this.#live(key)?.etag;
    const matches = (condition: string | undefined): boolean => etag !== undefined && [etag, '*'].includes(condition!);
    if ((ifMatch !== undefined && !matches(ifMatch)) || matches(ifNoneMatch)) throw failure('precondition_failed');
    return this.#put(key, value, options);
  }

  #put(key: string, value: string, { ttl, contentType = '' }: SetOptions = {}) {
    this.#records.set(key, { value, contentType, etag: `"${++this.#revision}"`, expiresAt: this.#expiryAfter(ttl) });
    return { type: 'put', ...this.#get(key) };
  }

  #touch(key: string, ttl: string | number): void {
    const stored = this.#live(key);
    if (stored !== undefined) this.#records.set(key, { ...stored, expiresAt: this.#expiryAfter(ttl) });
  }

  #increment(key: string, { by = 1, ttl, ifMatch }: IncrementOptions) {
    if (ifMatch === '*' && this.#live(key) === undefined) throw failure('precondition_failed');
    const stored = this.#live(key) ?? { value: '0', contentType: '', expiresAt: this.#expiryAfter(ttl) };
    this.#records.set(key, { ...stored, value: `${Number(stored.value) + Number(by)}`, etag: `"${++this.#revision}"` });
    return { type: 'increment', ...this.#get(key) };
  }

  #delete(key: string) {
    return { deleted: this.#live(key) !== undefined && this.#records.delete(key) };
  }

  #txn(transaction: Transaction) {
    const holds = ({ key, exists, etag }: Comparison): boolean => {
      const stored = this.#live(String(key));
      return exists === undefined ? etag === (stored?.etag ?? null) : exists === (stored !== undefined);
    };
    const succeeded = (transaction.compare ?? []).every(holds);
    const results = (transaction[succeeded ? 'then' : 'else'] ?? []).map((operation) => {
      const key = String(operation.key);
      if (operation.op === 'put') return this.#put(key, String(operation.value), operation);
      if (operation.op === 'increment') return this.#increment(key, operation);
      return operation.op === 'delete' ? this.#delete(key) : { type: 'get', entry: this.#get(key) };
    });
    return { succeeded, results };
  }

  async *#scan(range: string | { prefix: string; metadata?: boolean }, options = {}) {
    const { metadata = false } = { ...options, ...(typeof range === 'object' && range) };
    await this.before('scan');
    yield* this.keys(typeof range === 'string' ? range : range.prefix).map((key) => {
      const { contentType, ...entry } = this.#get(key)!;
      return metadata ? { ...entry, metadata: { contentType } } : entry;
    });
  }
}

export function failure(code: FlotillaError['code']): FlotillaError {
  return new FlotillaError({ code, detail: code, outcome: 'not_applied', retryable: true });
}
