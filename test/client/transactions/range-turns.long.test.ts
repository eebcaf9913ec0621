/** Transactions that contend for a range, against a slow cluster on virtual time. */
import { performance } from 'node:perf_hooks';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { binaryPageType, encodeBinaryPage } from '../../../src/api/binary-page.ts';
import type { Connection } from '../../../src/client/connection.ts';
import { KeySpace } from '../../../src/client/keys/key-space.ts';
import type { TransactionFunction, Tx } from '../../../src/client/options.ts';
import { NestedCalls } from '../../../src/client/transactions/nested-calls.ts';
import { runOptimistic, type OptimisticSource } from '../../../src/client/transactions/optimistic.ts';
import { Random } from '../../tools/simulator/random.ts';
import { SimScheduler } from '../../tools/simulator/world/scheduler.ts';

/** Vitest's fake clock searches all timers for the next one, which is slow with a thousand of them. */
let clock: SimScheduler;

beforeEach(() => {
  clock = new SimScheduler();
  vi.stubGlobal('setTimeout', (run: () => void, ms: number) =>
    clock.after(Math.trunc(ms), () => {
      clock.maySettlePromises();
      run();
      // A transaction waits for a tick after its function, and the clock must not advance meanwhile.
      clock.after(0, () => clock.maySettlePromises());
    }),
  );
  vi.stubGlobal('clearTimeout', (cancel?: () => void) => cancel?.());
  vi.spyOn(performance, 'now').mockImplementation(() => clock.now());
  vi.spyOn(Math, 'random').mockImplementation(new Random(1, 'backoff').next);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Serves one request at a time, so a burst of scans delays the commits. A mark is the number of writes in `log/`. */
class Cluster {
  appended = 0;
  scans = 0;
  #freeAtMs = 0;

  store(): (run: TransactionFunction<unknown>) => Promise<unknown> {
    const call = async () => {
      this.scans += 1;
      await this.#serve();
      const body = encodeBinaryPage({ mark: String(this.appended) }, []);
      return { status: 200, headers: { 'flotilla-node': 'n1', 'content-type': binaryPageType }, body };
    };
    const commit: OptimisticSource['commit'] = async ({ ranges = [], then = [] }) => {
      await this.#serve();
      const succeeded = ranges.every((mark) => mark === String(this.appended));
      if (succeeded && then.some(({ key }) => Buffer.from(key).includes('log/'))) this.appended += 1;
      return { succeeded, results: [] };
    };
    const parts = {
      caller: { call },
      operations: {},
      nestedCalls: new NestedCalls(),
      limits: () => ({ timeoutMs: 5000 }),
    };
    return (run) => runOptimistic({ connection: parts as unknown as Connection, keys: KeySpace.root, commit }, run, {});
  }

  #serve(): Promise<void> {
    this.#freeAtMs = Math.max(this.#freeAtMs, clock.now()) + 10;
    return sleep(this.#freeAtMs - clock.now() + 50);
  }
}

const scan = (tx: Tx, end: string) => tx.scan('log/', { end })[Symbol.asyncIterator]().next();

async function errorsOf(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  const settled = Promise.allSettled(calls);
  await setImmediate();
  await clock.runUntil(24 * 3_600_000);
  return (await settled).flatMap((result) => (result.status === 'rejected' ? [String(result.reason)] : []));
}

it.each([
  ['one range', 1, () => 'log/z'],
  ['one range', 3, () => 'log/z'],
  ['overlapping ranges', 2, (n: number) => `log/z${n}`],
])('1,000 callers that append to %s from %i stores all finish, with few runs each', async (_, count, endOf) => {
  const cluster = new Cluster();
  const stores = Array.from({ length: count }, () => cluster.store());
  const calls = Array.from({ length: 1000 }, (_, n) =>
    stores[n % count]!(async (tx) => {
      await scan(tx, endOf(n));
      tx.set(`log/${n}`, '');
    }),
  );
  expect([(await errorsOf(calls)).slice(0, 1), cluster.appended]).toEqual([[], 1000]);
  expect(cluster.scans).toBeLessThan(4000);
});

it('callers that queue between two pages lose to their own store, and do not back off while they hold the turn', async () => {
  const cluster = new Cluster();
  const store = cluster.store();
  let endedAtMs = 0;
  const calls = Array.from({ length: 60 }, async (_, n) => {
    let runs = 0;
    await store(async (tx) => {
      runs += 1;
      await scan(tx, 'log/z');
      // The first callers have begun to commit by the time that the others read on.
      if (runs === 1 && n >= 10) await sleep(700);
      await scan(tx, 'log/z');
      tx.set(`log/${n}`, '');
    });
    endedAtMs = clock.now();
  });
  expect([await errorsOf(calls), cluster.appended]).toEqual([[], 60]);
  // Each caller makes at most six requests, of 60 ms each.
  expect(endedAtMs).toBeLessThan(60 * 6 * 60);
});

it('callers that write elsewhere run again together after one change to their range', async () => {
  const cluster = new Cluster();
  const store = cluster.store();
  const counts = { running: 0, most: 0 };
  const calls = Array.from({ length: 20 }, (_, n) => {
    let runs = 0;
    return store(async (tx) => {
      await scan(tx, 'log/z');
      if ((runs += 1) === 2) counts.most = Math.max(counts.most, (counts.running += 1));
      await sleep(900);
      if (runs === 1) cluster.appended = 1;
      else counts.running -= 1;
      tx.set(`elsewhere/${n}`, '');
    });
  });
  expect(await errorsOf(calls)).toEqual([]);
  expect(counts.most).toBeGreaterThan(10);
});
