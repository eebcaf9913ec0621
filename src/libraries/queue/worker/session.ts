/** A worker's view of its queue under one lease. One watch keeps all shards current. */
import { performance } from 'node:perf_hooks';
import { clearInterval, setImmediate, setInterval } from '../../../base/real-timers.ts';
import type { Lease } from '../../../client/connect.ts';
import { shardOfKey } from '../jobs/layout.ts';
import { latest } from '../../common/latest.ts';
import { workerLimits } from './limits.ts';
import { Shard, type ShardOwner, type QueueListing } from './shard.ts';

export class WorkerSession {
  readonly lease: Lease;
  readonly shards: readonly Shard[];
  readonly #owner: ShardOwner;
  readonly #startedAtMs = performance.now();
  /** When the watch last yielded. Undefined while there is none. */
  #heardAtMs: number | undefined;
  readonly #endStart: () => void;
  #needsSurvey = false;
  #isSurveying = false;
  /** The last survey has failed, so a partition may be unavailable. */
  #hasSurveyFailed = false;

  /** `endStart` is called once the session is watching and has read the queue, or has found that it cannot. */
  constructor(owner: ShardOwner, lease: Lease, endStart: () => void) {
    this.#endStart = endStart;
    this.lease = lease;
    this.shards = owner.work.keys.shards.map((keys) => new Shard(owner, lease, keys));
    this.#owner = owner;
  }

  /** How long to wait before the first claim, because the oldest job may be in a shard that is still loading. */
  get startsInMs(): number {
    if (this.shards.every(({ isLoaded }) => isLoaded)) return 0;
    return Math.max(0, this.#startedAtMs + workerLimits.stallMs - performance.now());
  }

  /**
   * Resolves when the lease has ended. The start of every watch is followed by a scan, so a job is either found or
   * announced. While any partition is unavailable, a watch can neither start nor resume, and the worker polls instead.
   */
  async follow(): Promise<void> {
    const { persist } = this.#owner;
    const { signal } = this.lease;
    // One key shows that the worker exists. In the other shards, it registers when it finds a job there.
    void persist(() => (this.shards[0] as Shard).register(), signal);
    const poll = setInterval(() => this.#pollIfSilent(), workerLimits.pollMs).unref();
    while (!signal.aborted) await persist(() => this.#watch(), signal);
    clearInterval(poll);
  }

  async #watch(): Promise<void> {
    const { store, keys } = this.#owner.work;
    const { signal } = this.lease;
    // The store's writes would wait for a watch without a cursor, and so stop while any partition is unavailable.
    const from = await store.watchCursor(keys.watched, { signal });
    try {
      for await (const event of store.watch(keys.watched, { from, bookmarks: true, signal })) {
        if (this.#heardAtMs === undefined) void this.#refresh();
        this.#heardAtMs = performance.now();
        if (event.type !== 'bookmark') this.shards[shardOfKey(event.keyText)]?.apply(event);
        this.#owner.wake();
      }
    } finally {
      this.#heardAtMs = undefined;
    }
  }

  /** A watch that is merely slow must not cause a read of each shard, or a busy store would only get busier. */
  #pollIfSilent(): void {
    const isHearing = performance.now() - (this.#heardAtMs ?? -Infinity) < workerLimits.watchSilenceMs;
    if (isHearing || this.#isSurveying) return;
    if (this.#hasSurveyFailed) for (const shard of this.shards) shard.refresh();
    else void this.#refresh();
  }

  /** Runs one survey at a time, because a shard that is still busy with one cannot use the next. */
  async #refresh(): Promise<void> {
    this.#needsSurvey = true;
    if (this.#isSurveying) return;
    this.#isSurveying = true;
    while (this.#needsSurvey) {
      this.#needsSurvey = false;
      const survey = this.#survey();
      for (const shard of this.shards) shard.refresh(survey);
      await survey;
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.#isSurveying = false;
    if (this.#heardAtMs !== undefined || this.#hasSurveyFailed) this.#endStart();
  }

  /** Reads a short queue with two requests instead of two for each shard. It needs all partitions, as a watch does. */
  async #survey(): QueueListing {
    const { store, keys } = this.#owner.work;
    const timeoutMs = workerLimits.surveyMsMax;
    try {
      const pages = await Promise.all([
        store.page({ prefix: keys.watched, end: keys.prefix('workers'), timeoutMs, ...latest }),
        store.page({ prefix: keys.prefix('active'), timeoutMs, ...latest }),
      ]);
      this.#hasSurveyFailed = false;
      return pages.every(({ cursor }) => cursor === undefined) ? pages.flatMap(({ entries }) => entries) : undefined;
    } catch {
      // The shards' own reads report an error that lasts.
      this.#hasSurveyFailed = true;
      return undefined;
    }
  }
}
