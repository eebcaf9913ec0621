/**
 * Keeps a worker from claiming jobs where the store does not respond. While a request is overdue, its shard is avoided,
 * and every other shard must first respond promptly to a read. So one unavailable partition delays only its own jobs,
 * and a frozen cluster collects no claims that would all succeed when it resumes.
 */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout, sleep } from '../../../base/real-timers.ts';
import type { Store } from '../../../client/connect.ts';
import type { ShardKeys } from '../jobs/layout.ts';
import { workerLimits } from './limits.ts';

export class Stalls {
  readonly #store: Store;
  readonly #wake: () => void;
  /** One for each overdue request. */
  readonly #overdue = new Set<{ readonly shard: ShardKeys }>();
  /** The shards that have been probed since the last request became overdue, and whether they have responded. */
  #probed = new Map<ShardKeys, boolean>();

  constructor(store: Store, wake: () => void) {
    this.#store = store;
    this.#wake = wake;
  }

  /** Waits for a request, and calls `onOverdue` if it takes too long. */
  async time<Result>(shard: ShardKeys, request: Promise<Result>, onOverdue: () => void): Promise<Result> {
    const stall = { shard };
    const timer = setTimeout(() => {
      this.#overdue.add(stall);
      this.#probed = new Map();
      onOverdue();
    }, workerLimits.stallMs);
    try {
      return await request;
    } finally {
      clearTimeout(timer);
      if (this.#overdue.delete(stall)) this.#wake();
    }
  }

  /** Starts a probe if the answer depends on one. */
  allows(shard: ShardKeys): boolean {
    if (this.#overdue.size === 0) return true;
    if ([...this.#overdue].some((stall) => stall.shard === shard)) return false;
    if (!this.#probed.has(shard)) void this.#probe(shard, this.#probed);
    return this.#probed.get(shard) === true;
  }

  async #probe(shard: ShardKeys, probed: Map<ShardKeys, boolean>): Promise<void> {
    probed.set(shard, false);
    const sentAtMs = performance.now();
    const [read] = await Promise.allSettled([this.#store.get(shard.prefix('jobs'))]);
    if (read.status === 'fulfilled' && performance.now() - sentAtMs < workerLimits.stallMs) {
      probed.set(shard, true);
    } else {
      await sleep(workerLimits.retryMsMax, undefined, { ref: false });
      probed.delete(shard);
    }
    this.#wake();
  }
}
