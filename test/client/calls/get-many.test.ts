/** `getMany` shows one moment, also beyond the limits of an atomic read. The keys here change between any two requests. */
import { describe, expect, it } from 'vitest';
import { FlotillaError } from '../../../src/client/flotilla-error.ts';
import { getMany, type KeyReader } from '../../../src/client/keys/get-many.ts';
import type { Entry, GetManyOptions, Key } from '../../../src/client/options.ts';

/** Each value is a balance. `change` runs after every request. */
class Accounts implements KeyReader {
  readonly #entries = new Map<Key, Entry>();
  #revision = 0;
  requests = 0;
  /** An atomic read of more keys fails as if their values were too large. */
  fittingMax = Infinity;
  change = (): void => undefined;

  set(key: Key, balance: number): void {
    this.#entries.set(key, { etag: String((this.#revision += 1)), text: () => String(balance) } as Entry);
  }

  delete(key: Key): void {
    this.#entries.delete(key);
  }

  async get(key: Key) {
    return this.#respond(this.#entries.get(key));
  }

  async transaction({ onSuccess }: Parameters<KeyReader['transaction']>[0]) {
    if (onSuccess.length > this.fittingMax) {
      throw new FlotillaError({ code: 'value_too_large', detail: '', outcome: 'not_applied', retryable: false });
    }
    const results = onSuccess.map(({ key }) => ({ type: 'get', entry: this.#entries.get(key) }) as const);
    return this.#respond({ succeeded: true, results });
  }

  #respond<Result>(result: Result): Result {
    this.requests += 1;
    this.change();
    return result;
  }
}

function accountsOf(count: number) {
  const accounts = new Accounts();
  const keys = Array.from({ length: count }, (_, i) => `account/${i}`);
  for (const key of keys) accounts.set(key, 1);
  const total = async (options: GetManyOptions = {}) => {
    const entries = await getMany(accounts, keys, options, { timeoutMs: 1000 });
    return entries.reduce((sum, entry) => sum + Number(entry?.text() ?? 0), 0);
  };
  return { accounts, keys, total };
}

function transfer(accounts: Accounts, from: Key, to: Key): void {
  accounts.change = () => {
    accounts.set(from, 1 - accounts.requests);
    accounts.set(to, 1 + accounts.requests);
  };
}

it('reads a few keys at one moment, in one request', async () => {
  const { accounts, keys, total } = accountsOf(5);
  transfer(accounts, keys[0]!, keys[4]!);
  expect(await total()).toBe(5);
  expect(accounts.requests).toBe(1);
});

it.each<GetManyOptions>([{ atomic: false }, { consistency: 'stale' }, { fallback: 'stale' }])(
  'reads each key by itself with %o',
  async (options) => {
    const { accounts, total } = accountsOf(5);
    expect(await total(options)).toBe(5);
    expect(accounts.requests).toBe(5);
  },
);

describe.each([
  ['more keys than a transaction takes', 1500, Infinity],
  ['larger values than a transaction returns', 10, 2],
])('with %s', (_, count, fittingMax) => {
  it('sees all of each transfer', async () => {
    const { accounts, keys, total } = accountsOf(count);
    accounts.fittingMax = fittingMax;
    transfer(accounts, keys[0]!, keys.at(-1)!);
    expect(await total()).toBe(count);
  });

  it('finds a value that is in another key whenever one is read', async () => {
    const { accounts, keys, total } = accountsOf(count);
    accounts.fittingMax = fittingMax;
    const move = (from: Key, to: Key): void => {
      accounts.delete(from);
      accounts.set(to, 2);
    };
    move(keys[0]!, keys[1]!);
    const get = accounts.get.bind(accounts);
    accounts.get = (key) => {
      if (key === keys[0]) move(key, keys[1]!);
      if (key === keys[1]) move(key, keys[0]!);
      return get(key);
    };
    expect(await total()).toBe(count);
  });

  it('refuses if too many keys change, and names the remedy', async () => {
    const { accounts, keys, total } = accountsOf(count);
    accounts.fittingMax = fittingMax;
    const get = accounts.get.bind(accounts);
    accounts.get = (key) => (accounts.set(key, 1), get(key));
    const detail = expect.stringContaining('pass atomic: false') as string;
    await expect(total()).rejects.toMatchObject({ code: 'txn_conflict', detail });
    expect(await total({ atomic: false })).toBe(keys.length);
  });
});
