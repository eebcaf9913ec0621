/**
 * A watch without a cursor starts where its node finds the log, which takes a connection and a round trip. A write that
 * the program makes after calling `watch` would often get there first, and the watch would miss it and any reply to it.
 * So a store's writes wait for the watches that it was asked for earlier.
 *
 * A watch may be unable to start, as when one of its partitions is lost. Only the writes to its keys wait for its
 * deadline then. Other writes wait briefly, which is enough for a reply to them to be seen while the cluster is healthy.
 */
import { performance } from 'node:perf_hooks';
import { pause } from '../abort.ts';
import type { CallLimits } from './call.ts';
import { labelledError } from './outcome.ts';
import type { FlotillaError } from '../flotilla-error.ts';

/** How long a watch holds back the writes to other keys, in total. */
const holdMsMax = 1000;

export interface WatchedKeys {
  readonly type: 'key' | 'prefix';
  readonly bytes: Buffer;
}

export const allKeys: WatchedKeys = { type: 'prefix', bytes: Buffer.alloc(0) };

export interface StartingWatch {
  readonly keys: WatchedKeys;
  /** Makes the watch find its starting position now, even if its loop has not begun. */
  readonly start: () => void;
  /** Resolves once the watch has that position, has failed or has ended. */
  readonly started: Promise<unknown>;
}

interface WriteLimits extends CallLimits {
  /** Only one that the application has supplied. */
  readonly idempotencyKey?: string | undefined;
}

export class StartingWatches {
  /** Each with the number of watches before it. */
  readonly #starting = new Map<StartingWatch, number>();
  /** Those that no write has followed yet. */
  readonly #fresh = new Set<StartingWatch>();
  #count = 0;
  /** Shared by all writes, so that a burst of watches and writes does not cost their product. */
  #hold: Promise<unknown> = Promise.resolve();

  get isEmpty(): boolean {
    return this.#starting.size === 0;
  }

  add(watch: StartingWatch): void {
    this.#starting.set(watch, this.#count);
    this.#count += 1;
    this.#fresh.add(watch);
    void watch.started.then(() => {
      this.#starting.delete(watch);
      this.#fresh.delete(watch);
    });
  }

  /**
   * Resolves when a write of `written` may be sent, with the time that it has left. The wait does not count against the
   * default timeout. It ends early on an abort, which the write then reports.
   */
  async waitBefore<Limits extends WriteLimits>(written: readonly WatchedKeys[], limits: Limits): Promise<Limits> {
    const { timeoutMs, signal, defaultTimeout = false } = limits;
    const deadlineAtMs = limits.deadlineAtMs ?? performance.now() + timeoutMs;
    const leftMs = (): number => Math.floor(deadlineAtMs - performance.now());
    const count = this.#count;
    this.#startFresh();
    await within(this.#hold, leftMs() / 2, signal);

    const affected = [...this.#starting]
      .filter(([watch, place]) => place < count && written.some((keys) => overlap(keys, watch.keys)))
      .map(([watch]) => watch.started);
    if (affected.length > 0) {
      const haveStarted = await within(Promise.all(affected), defaultTimeout ? Infinity : leftMs(), signal);
      if (!haveStarted && signal?.aborted !== true) throw notStarted(limits);
    }
    return defaultTimeout ? limits : { ...limits, timeoutMs: Math.max(1, leftMs()) };
  }

  #startFresh(): void {
    if (this.#fresh.size === 0) return;
    const fresh = [...this.#fresh];
    this.#fresh.clear();
    for (const watch of fresh) watch.start();
    const started = Promise.all(fresh.map((watch) => watch.started));
    const hold = within(started, holdMsMax, undefined);
    this.#hold = this.#hold.then(() => hold);
  }
}

/** Whether `work` has ended before the time was up or the signal aborted. */
async function within(work: Promise<unknown>, ms: number, signal: AbortSignal | undefined): Promise<boolean> {
  let hasEnded = false;
  await pause(ms, signal, (wake) => {
    void work.then(() => {
      hasEnded = true;
      wake();
    });
  });
  return hasEnded;
}

function overlap(one: WatchedKeys, other: WatchedKeys): boolean {
  return includes(one, other.bytes) || includes(other, one.bytes);
}

function includes({ type, bytes }: WatchedKeys, key: Buffer): boolean {
  return bytes.equals(type === 'key' ? key : key.subarray(0, bytes.length));
}

function notStarted({ timeoutMs, idempotencyKey }: WriteLimits): FlotillaError {
  const detail =
    `The write was not sent within ${timeoutMs} ms, because a watch of this store must see it and has not started. ` +
    'A watch of a prefix needs every partition.';
  const policy = idempotencyKey === undefined ? {} : { idempotencyKey, keySupplied: true };
  return labelledError({ code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true }, policy, false);
}
