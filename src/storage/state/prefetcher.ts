/**
 * Reads records on pool threads and discards them, so that the synchronous get that follows finds them in the kernel's
 * page cache. A get that reads the disk blocks the event loop, and with it every group's heartbeats.
 *
 * System tables, such as idempotency records and leases, are not prefetched. A new leader therefore loads its leases
 * with a scan, and does not look up each one. Nor are the keys of sweeps and lease cleanups prefetched on the leader,
 * or the older versions of a key that block verification reads when its header is not cached.
 *
 * Safety: no result or error of a prefetch leaves this file. A record may be overwritten while it is read, and its
 * blocks are not verified. The synchronous get alone decides what a request sees, and reports corruption.
 */
import type { KeyRead } from '../../core/kv/key-reads.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Prefetcher } from '../../core/ports/storage.ts';
import { cacheHash } from './cache-hash.ts';

export interface PrefetchOptions {
  /** Reads a record of the state database on a pool thread. */
  readonly get: (stored: Buffer) => Promise<unknown>;
  /** The size of the thread pool, which also writes the log and the state. */
  readonly poolThreads: number;
  /** Monotonic, with a resolution of microseconds. */
  readonly nowMs: () => number;
}

/** Returns the database key that a read needs, or undefined if the node's own caches serve it. */
export type UncachedKey = (partition: PartitionId, read: KeyRead) => Buffer | undefined;

interface QueuedPrefetch {
  readonly partition: PartitionId;
  readonly read: KeyRead;
  readonly ended: () => void;
}

/** The log and the state each have at most one batch in flight, which must not queue behind reads. */
const freeThreads = 2;
/** For each of the two queues. A call that finds space may exceed it by its own keys. */
export const queuedKeysMax = 4096;
/** Gets are slow above this moving average. A get from the page cache takes a tenth of it. */
const slowMs = 0.15;
const sampleWeight = 1 / 16;
/** One long get may be a descheduled thread, so it takes three to reach `slowMs`. */
const sampleMsMax = 1;
/** The time to copy a large value does not count, because a prefetch would not save it. */
const copiedBytesPerMs = 1024 * 1024;
/** Prefetching makes gets fast, so it has to stop for them to be measured again. */
export const activeMs = 5000;
/** A record that was read this recently is still in the page cache, even if it is too large for the value cache. */
const recentMs = 1000;
const recentSlots = 4096;

export class StatePrefetcher implements Prefetcher {
  readonly counts = { done: 0, failed: 0, dropped: 0 };
  isActive = false;
  readonly #options: PrefetchOptions | undefined;
  readonly #uncachedKey: UncachedKey;
  /** Keys that no caller waits for. They go first, because the event loop is about to read them in any case. */
  readonly #urgent: QueuedPrefetch[] = [];
  readonly #awaited: QueuedPrefetch[] = [];
  readonly #recentHashes = new Uint32Array(recentSlots);
  readonly #recentUntil = new Float64Array(recentSlots);
  #inFlight = 0;
  #meanMs = 0;
  #activeUntil = 0;

  /** Never becomes active without `options`, or if the pool has no thread to spare. */
  constructor(options: PrefetchOptions | undefined, uncachedKey: UncachedKey) {
    this.#options = options !== undefined && options.poolThreads > freeThreads ? options : undefined;
    this.#uncachedKey = uncachedKey;
  }

  /** Runs the synchronous get of `stored`, and measures whether gets are slow. `stop` excludes the rest of the get. */
  timed(stored: Buffer, get: (stop?: () => void) => Buffer | undefined): Buffer | undefined {
    if (this.#options === undefined) return get();
    const clock = this.#options.nowMs;
    const startedAt = clock();
    let stoppedAt = undefined as number | undefined;
    const value = get(() => (stoppedAt = clock()));
    const nowMs = stoppedAt ?? clock();
    if (nowMs < this.#activeUntil) {
      const hash = cacheHash(0, stored);
      this.#recentHashes[hash % recentSlots] = hash;
      this.#recentUntil[hash % recentSlots] = nowMs + recentMs;
      return value;
    }
    const waitedMs = Math.max(0, nowMs - startedAt - (value?.length ?? 0) / copiedBytesPerMs);
    this.#meanMs += (Math.min(waitedMs, sampleMsMax) - this.#meanMs) * sampleWeight;
    this.isActive = this.#meanMs > slowMs;
    if (this.isActive) [this.#meanMs, this.#activeUntil] = [0, nowMs + activeMs];
    return value;
  }

  isCold(partition: PartitionId, read: KeyRead): boolean {
    return this.isActive && this.#coldKey(partition, read) !== undefined;
  }

  prefetch(partition: PartitionId, reads: readonly KeyRead[], onDone?: () => void): 'started' | 'needless' | 'full' {
    const cold = reads.filter((read) => this.isCold(partition, read));
    if (cold.length === 0) return 'needless';
    const queue = onDone === undefined ? this.#urgent : this.#awaited;
    if (queue.length >= queuedKeysMax) {
      this.counts.dropped += cold.length;
      return 'full';
    }
    let left = cold.length;
    const ended = (): void => {
      left -= 1;
      if (left === 0) onDone?.();
    };
    for (const read of cold) queue.push({ partition, read, ended });
    this.#startQueued();
    return 'started';
  }

  #startQueued(): void {
    const { get, poolThreads } = this.#options as PrefetchOptions;
    while (this.#inFlight < poolThreads - freeThreads) {
      const next = this.#urgent.shift() ?? this.#awaited.shift();
      if (next === undefined) return;
      // Another request, or the applier, may have read the key while it was queued.
      const stored = this.#coldKey(next.partition, next.read);
      if (stored === undefined) {
        queueMicrotask(next.ended);
        continue;
      }
      const end = (outcome: 'done' | 'failed'): void => {
        this.counts[outcome] += 1;
        this.#inFlight -= 1;
        next.ended();
        this.#startQueued();
      };
      this.#inFlight += 1;
      void get(stored).then(
        () => end('done'),
        () => end('failed'),
      );
    }
  }

  #coldKey(partition: PartitionId, read: KeyRead): Buffer | undefined {
    const stored = this.#uncachedKey(partition, read);
    if (stored === undefined) return undefined;
    const hash = cacheHash(0, stored);
    const slot = hash % recentSlots;
    const recentUntil = this.#recentHashes[slot] === hash ? (this.#recentUntil[slot] as number) : -Infinity;
    return (this.#options as PrefetchOptions).nowMs() < recentUntil ? undefined : stored;
  }
}
