/** How many transactions a store sends at once on one key, on fake timers. */
import { performance } from 'node:perf_hooks';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { WriteSettings } from '../../../src/client/keys/sender.ts';
import { TransactionGates } from '../../../src/client/batching/transaction-gates.ts';

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(performance, 'now').mockImplementation(() => Date.now());
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const byDefault: WriteSettings = { timeoutMs: 5000, defaultTimeout: true };
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** A key's first character is its partition. */
function setUp({ writes = true } = {}) {
  const gates = new TransactionGates((key) => key[0]);
  const counts = { inFlight: 0, peak: 0, done: 0 };
  const takeTime = async (): Promise<void> => {
    counts.peak = Math.max(counts.peak, (counts.inFlight += 1));
    await sleep(200);
    counts.inFlight -= 1;
    counts.done += 1;
  };
  const errors: unknown[] = [];
  const run = (
    keys: string[],
    settings = byDefault,
    send: (given: WriteSettings) => Promise<void> = takeTime,
  ): void => {
    const transaction = { keys: keys.map((key) => Buffer.from(key)), writes };
    gates.run(transaction, settings, send).catch((error: unknown) => errors.push(error));
  };
  return { run, counts, errors };
}

it.each<[string, number, (n: number) => string[]]>([
  ['one key and span partitions', 4, (n) => [`a${n}`, 'b']],
  ['one key and one partition', 200, (n) => [`b${n}`, 'b']],
  ['no key', 200, (n) => [`a${n}`, `b${n}`]],
])('a burst of transactions that share %s completes, %i at a time', async (_, peak, keysOf) => {
  const { run, counts, errors } = setUp();
  for (let n = 0; n < 200; n += 1) run(keysOf(n));
  await vi.runAllTimersAsync();
  expect([counts, errors]).toEqual([{ inFlight: 0, peak, done: 200 }, []]);
});

it('does not hold up transactions that only read keys', async () => {
  const { run, counts } = setUp({ writes: false });
  for (let n = 0; n < 200; n += 1) run(['a', 'b']);
  await vi.runAllTimersAsync();
  expect(counts).toEqual({ inFlight: 0, peak: 200, done: 200 });
});

it('refuses those that cannot finish in time, naming the key', async () => {
  const { run, counts, errors } = setUp();
  for (let n = 0; n < 100; n += 1) run(['a', 'b'], { timeoutMs: 2000 });
  await vi.advanceTimersByTimeAsync(1800);
  const detail = expect.stringContaining('the key "a"') as unknown;
  expect(counts.done).toBeGreaterThan(24);
  expect(errors).toMatchObject(Array(100 - counts.done).fill({ outcome: 'not_applied', retryable: true, detail }));
});

it.each([
  ['a stalled lock', 'b-locked'],
  ['an unavailable partition', 'c'],
])('transactions that wait for %s do not keep others from their other key', async (what, key) => {
  const { run, counts } = setUp();
  const hang = async ({ onStall }: WriteSettings): Promise<void> => {
    await sleep(1);
    if (what === 'a stalled lock') onStall?.();
    await sleep(60_000);
  };
  for (let n = 0; n < 50; n += 1) run(['a', key], byDefault, hang);
  run(['a', 'b']);
  await vi.advanceTimersByTimeAsync(300);
  expect(counts.done).toBe(1);
});
