/** `getMany` shows one moment. `process/client/snapshots.long.test.ts` has the lists that exceed one atomic read. */
import { expect, it } from 'vitest';
import { getMany, type KeyReader } from '../../../src/client/keys/get-many.ts';
import type { Entry, GetManyOptions, Key } from '../../../src/client/options.ts';

/** Each value is a balance. `change` runs after every request. */
class Accounts implements KeyReader {
  readonly #entries = new Map<string, Entry>();
  #revision = 0;
  requests = 0;
  change = (): void => undefined;

  set(key: string, balance: number): void {
    this.#entries.set(key, { etag: String((this.#revision += 1)), text: () => String(balance) } as Entry);
  }

  async get(key: Key) {
    return this.#respond(this.#entries.get(Buffer.from(key).toString()));
  }

  async transaction({ onSuccess }: Parameters<KeyReader['transaction']>[0]) {
    const results = onSuccess.map(
      ({ key }) => ({ type: 'get', entry: this.#entries.get(Buffer.from(key).toString()) }) as const,
    );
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
    const entries = await getMany(
      { operations: accounts } as never,
      keys.map((key) => Buffer.from(key)),
      options,
      { timeoutMs: 1000 },
    );
    return entries.reduce((sum, entry) => sum + Number(entry?.text() ?? 0), 0);
  };
  return { accounts, keys, total };
}

function transfer(accounts: Accounts, from: string, to: string): void {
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
