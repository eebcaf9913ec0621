/** Contended updates and transactions of one store, against a key-value map with a fixed latency, on fake timers. */
import { performance } from 'node:perf_hooks';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { abortedRefusal } from '../../../src/client/abort.ts';
import type { CallLimits } from '../../../src/client/calls/caller.ts';
import type { Connection } from '../../../src/client/connection.ts';
import { FlotillaError } from '../../../src/client/flotilla-error.ts';
import { KeySpace } from '../../../src/client/keys/key-space.ts';
import type { Operations } from '../../../src/client/batching/operations.ts';
import { NestedCalls } from '../../../src/client/transactions/nested-calls.ts';
import { runOptimistic, type OptimisticSource } from '../../../src/client/transactions/optimistic.ts';
import type { CallOptions, Key, TransactionFunction, Tx, Updater } from '../../../src/client/options.ts';
import { Update } from '../../../src/client/transactions/update.ts';
import { Random } from '../../tools/simulator/random.ts';

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(performance, 'now').mockImplementation(() => Date.now());
  vi.spyOn(Math, 'random').mockImplementation(new Random(1, 'backoff').next);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const latencyMs = 10;
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const textOf = (key: Key): string => Buffer.from(key).toString();

class Cluster {
  readonly versions = new Map<string, number>();
  writes = 0;

  etag(key: Key): string {
    return String(this.versions.get(textOf(key)) ?? 0);
  }

  change(key: Key): void {
    this.versions.set(textOf(key), Number(this.etag(key)) + 1);
  }

  /** Like a real client, it gives one attempt only a part of the timeout. */
  async request<Result>(timeoutMs: number, outcome: 'unknown' | 'not_applied', apply: () => Result): Promise<Result> {
    if (outcome === 'unknown') this.writes += 1;
    await sleep(latencyMs / 2);
    const result = apply();
    await sleep(latencyMs / 2);
    if (timeoutMs > 5 * latencyMs) return result;
    throw new FlotillaError({ code: 'deadline_exceeded', detail: 'No response.', outcome, retryable: true });
  }
}

function storeOf(cluster: Cluster) {
  const operations = {
    async get(key: Key, _: unknown, { timeoutMs, signal }: CallLimits) {
      if (signal?.aborted === true) throw new FlotillaError(abortedRefusal(signal));
      if (textOf(key) === 'locked') await sleep(timeoutMs);
      return cluster.request(timeoutMs, 'not_applied', () => ({ etag: cluster.etag(key) }));
    },
    async write({ key, ifMatch }: { key: Key; ifMatch: string }, { timeoutMs }: CallLimits) {
      const { succeeded } = await commit(
        { compare: [{ key, etag: ifMatch }], then: [{ op: 'delete', key }] },
        { timeoutMs },
      );
      if (succeeded) return {};
      throw new FlotillaError({ code: 'precondition_failed', detail: '', outcome: 'not_applied', retryable: false });
    },
  } as unknown as Operations;
  const commit: OptimisticSource['commit'] = ({ compare = [], then = [] }, { timeoutMs = 5000 }) =>
    cluster.request(timeoutMs, 'unknown', () => {
      const succeeded = [...compare].every(({ key, etag }) => cluster.etag(key) === etag);
      if (succeeded) for (const { key } of then) cluster.change(key);
      return { succeeded, results: [] };
    });
  const limits = ({ timeoutMs = 5000, signal }: CallOptions): CallLimits => ({ timeoutMs, signal });
  const connection = { operations, limits, nestedCalls: new NestedCalls() } as unknown as Connection;
  return {
    update: (key: string, updater: Updater = () => 'v', options: CallOptions = {}) =>
      new Update(operations, key, options, limits(options)).run(updater),
    transaction: (run: TransactionFunction<unknown>, options: CallOptions = {}) =>
      runOptimistic({ connection, keys: KeySpace.root, commit }, run, options),
  };
}

type Store = ReturnType<typeof storeOf>;

async function rewrite(tx: Tx, ...keys: string[]): Promise<void> {
  for (const key of keys) await tx.get(key);
  for (const key of keys) tx.set(key, 'v');
}

/** Runs the calls at once. Returns their errors, and how long they took together. */
async function all(count: number, call: (n: number) => Promise<unknown>) {
  const startedAt = Date.now();
  const errors: unknown[] = [];
  const calls = Array.from({ length: count }, (_, n) => call(n).catch((error: unknown) => errors.push(error)));
  const ended = Promise.all(calls).then(() => Date.now() - startedAt);
  await vi.runAllTimersAsync();
  return { errors, tookMs: await ended };
}

it.each<[string, number, (store: Store, n: number) => Promise<unknown>]>([
  ['updates', 2, (store) => store.update('a')],
  [
    'transactions',
    3,
    (store, n) => store.transaction((tx) => (n % 2 === 0 ? rewrite(tx, 'a', 'b') : rewrite(tx, 'b', 'a'))),
  ],
])('%s of 100 callers on one key waste almost no write and no time', async (_, requests, call) => {
  const cluster = new Cluster();
  const store = storeOf(cluster);
  const { errors, tookMs } = await all(100, async (n) => {
    for (let round = 0; round < 3; round += 1) await call(store, n);
  });
  expect([errors, cluster.etag('a')]).toEqual([[], '300']);
  expect(cluster.writes).toBeLessThan(400);
  expect(tookMs).toBeLessThan(1.3 * 300 * requests * latencyMs);
});

it('stores that share a key compete as one caller each', async () => {
  const cluster = new Cluster();
  const stores = Array.from({ length: 4 }, () => storeOf(cluster));
  const { errors } = await all(400, (n) => stores[n % 4]!.update('a'));
  expect([errors, cluster.etag('a')]).toEqual([[], '400']);
  expect(cluster.writes).toBeLessThan(800);
});

it('a burst that takes longer than the default timeout completes', async () => {
  const store = storeOf(new Cluster());
  const { errors, tookMs } = await all(150, () => store.update('a', () => sleep(500).then(() => 'v')));
  expect(errors).toEqual([]);
  expect(tookMs).toBeGreaterThan(60_000);
});

it.each(['update', 'transaction'])('a losing %s ends in time as not applied, and names the key', async (call) => {
  const cluster = new Cluster();
  const store = storeOf(cluster);
  const slowly = async (): Promise<string> => {
    await sleep(50);
    cluster.change('hot');
    return 'v';
  };
  const options = { timeoutMs: 4000 };
  const { errors, tookMs } = await all(100, () =>
    call === 'update'
      ? store.update('hot', slowly, options)
      : store.transaction((tx) => rewrite(tx, 'hot').then(slowly), options),
  );
  const detail = expect.stringMatching(/Conflicts with other writers: \d+, on the key "hot"\.$/) as unknown;
  expect(errors).toMatchObject(Array(100).fill({ code: 'deadline_exceeded', outcome: 'not_applied', detail }));
  expect(tookMs).toBeLessThanOrEqual(4000);
});

it('a write that starts just before the deadline gets time to finish', async () => {
  const store = storeOf(new Cluster());
  const { errors } = await all(1, () => store.update('a', () => sleep(980).then(() => 'v'), { timeoutMs: 1000 }));
  expect(errors).toEqual([]);
});

it('a nested call does not wait for the function that made it', async () => {
  const store = storeOf(new Cluster());
  const { errors, tookMs } = await all(20, () =>
    store.update('a', () => store.transaction((tx) => tx.get('a')).then(() => 'v')),
  );
  expect(errors).toEqual([]);
  expect(tookMs).toBeLessThan(1000);
});

it('a function that hangs during its turn delays the others only briefly', async () => {
  const store = storeOf(new Cluster());
  let runs = 0;
  const hang = (): Promise<string> | string => ((runs += 1) === 1 ? 'v' : new Promise(() => undefined));
  const { errors, tookMs } = await all(10, async (n) => {
    if (n === 1) void store.update('a', hang);
    else await store.update('a');
  });
  expect([errors, runs]).toEqual([[], 2]);
  expect(tookMs).toBeLessThan(2000);
});

it('transactions that wait for a locked key hardly delay the updates of their other keys', async () => {
  const store = storeOf(new Cluster());
  const { errors, tookMs } = await all(4, async () => {
    for (let round = 0; round < 5; round += 1) {
      await store.update('a');
      void store.transaction((tx) => tx.getMany(['a', 'locked']));
    }
  });
  expect(errors).toEqual([]);
  expect(tookMs).toBeLessThan(1500);
});

it('transactions that only read a once contended key run in parallel', async () => {
  const store = storeOf(new Cluster());
  const { errors, tookMs } = await all(100, async (n) => {
    if (n < 3) return store.update('config');
    await sleep(1.5 * latencyMs);
    for (let round = 0; round < 3; round += 1) {
      await store.transaction((tx) => tx.get('config').then(() => rewrite(tx, `own${n}`)));
    }
    return undefined;
  });
  expect(errors).toEqual([]);
  expect(tookMs).toBeLessThan(500);
});

it('an abort ends the wait for a turn', async () => {
  const store = storeOf(new Cluster());
  const controller = new AbortController();
  setTimeout(() => controller.abort(), 100);
  const startedAt = Date.now();
  const { errors } = await all(50, (n) =>
    store.update('a', undefined, n === 49 ? { signal: controller.signal } : {}).catch((cause: unknown) => {
      throw new Error(`after ${Date.now() - startedAt} ms`, { cause });
    }),
  );
  expect(errors).toMatchObject([{ message: 'after 100 ms', cause: { code: 'aborted' } }]);
});
