/** A copy of the queues of all locks under one key prefix, which a single watch keeps current. */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import { bytesOf } from '../calls/request-parts.ts';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import type { LockHolder } from '../options/leases.ts';
import type { WatchChange, WatchEvent } from '../options/watch.ts';
import { leaseLimits } from './limits.ts';
import { pause } from './keyed-semaphore.ts';

/** Starts a watch with `initial` and `bookmarks`. */
export type WatchPrefix = (prefix: Buffer, signal: AbortSignal) => AsyncIterable<WatchEvent>;

interface StoredQueue {
  /** By lease, in the order of their tokens. */
  contenders: Map<string, LockHolder>;
  /** When the last two holders left, the earlier one first. */
  releasedAtMs: readonly [number, number];
}

export interface QueueCopy extends Readonly<StoredQueue> {
  /** The copy has the changes that were acknowledged before this time. */
  readonly asOfMs: number;
  /** A node has recently confirmed that no change is missing. */
  readonly isConfirmed: boolean;
}

/** Why a watch has stopped for good. `too_wide`: the token may not read the prefix, or it has too many locks. */
export type QueueWatchEnd = 'too_wide' | 'failed';

interface QueueWatchOwner {
  readonly watch: WatchPrefix;
  /** How many locks the copy may hold. */
  readonly locksMax: () => number;
  /** The queue of this lock has changed. Without a lock, the state of the whole copy has. */
  readonly onChange: (lock?: string) => void;
  readonly onEnd: (end: QueueWatchEnd) => void;
}

const emptyQueue = (): StoredQueue => ({ contenders: new Map(), releasedAtMs: [-Infinity, -Infinity] });

/** Prefixes are in Latin-1, and a lock is named by the prefix of its keys. */
export class QueueWatch {
  readonly prefix: string;
  readonly #owner: QueueWatchOwner;
  readonly #stop = new AbortController();
  /** Undefined until the listing is complete. */
  #queues: Map<string, StoredQueue> | undefined;
  #asOfMs = -Infinity;
  /** Set while the copy is confirmed. */
  #stallTimer: NodeJS.Timeout | undefined;

  constructor(prefix: string, owner: QueueWatchOwner) {
    this.prefix = prefix;
    this.#owner = owner;
    // The rest of a burst may need a wider prefix, which replaces this watch.
    setImmediate(() => void this.#run());
  }

  /** Undefined until the listing is complete. */
  queueOf(lock: string): QueueCopy | undefined {
    if (this.#queues === undefined) return undefined;
    const { contenders, releasedAtMs } = this.#queues.get(lock) ?? emptyQueue();
    return { contenders, releasedAtMs, asOfMs: this.#asOfMs, isConfirmed: this.#stallTimer !== undefined };
  }

  close(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    const isClosed = (): boolean => signal.aborted;
    while (!isClosed()) {
      const retryAtMs = performance.now() + leaseLimits.queueWatchRetryMs;
      const end = await this.#follow().catch(endOf);
      clearTimeout(this.#stallTimer);
      this.#stallTimer = undefined;
      this.#queues = undefined;
      if (isClosed()) return;
      if (end !== undefined) return this.#owner.onEnd(end);
      this.#owner.onChange();
      await pause(retryAtMs, signal, () => undefined);
    }
  }

  /** Lists the queues and follows them. The watch itself outlasts the failures of nodes. */
  async #follow(): Promise<QueueWatchEnd> {
    const queues = new Map<string, StoredQueue>();
    let bookmarkAtMs = performance.now();
    this.#asOfMs = bookmarkAtMs;
    for await (const event of this.#owner.watch(Buffer.from(this.prefix, 'latin1'), this.#stop.signal)) {
      if (event.type === 'synced') {
        for (const queue of queues.values()) queue.contenders = new Map([...queue.contenders].sort(byToken));
        this.#queues = queues;
        this.#confirm();
      } else if (event.type !== 'bookmark') {
        const lock = apply(queues, event);
        if (queues.size > this.#owner.locksMax()) return 'too_wide';
        if (this.#queues !== undefined) this.#owner.onChange(lock);
      } else if (this.#queues !== undefined) {
        // A node checks its progress for a bookmark seconds after it has sent the previous one.
        this.#asOfMs = bookmarkAtMs;
        bookmarkAtMs = performance.now();
        this.#confirm();
      }
    }
    return 'failed';
  }

  /** A change shows only that one partition is followed, so it confirms nothing. */
  #confirm(): void {
    if (this.#stallTimer !== undefined) return void this.#stallTimer.refresh();
    this.#stallTimer = setTimeout(() => {
      this.#stallTimer = undefined;
      this.#owner.onChange();
    }, leaseLimits.queueWatchStallMs);
    this.#owner.onChange();
  }
}

export function holderIn({ contenders }: Pick<QueueCopy, 'contenders'>): LockHolder | undefined {
  return contenders.values().next().value;
}

/** Returns the lock that the key belongs to. */
function apply(queues: Map<string, StoredQueue>, change: WatchChange): string {
  const key = bytesOf(change.key, 'key').toString('latin1');
  const lock = key.slice(0, key.indexOf('}/') + 2);
  const lease = key.slice(lock.length);
  const queue = queues.get(lock) ?? emptyQueue();
  if (holderIn(queue)?.lease === lease) queue.releasedAtMs = [queue.releasedAtMs[1], performance.now()];
  queue.contenders.delete(lease);
  if (change.type === 'put') queue.contenders.set(lease, { token: change.revision, value: change.text(), lease });
  if (queue.contenders.size === 0) queues.delete(lock);
  else queues.set(lock, queue);
  return lock;
}

function byToken([, one]: readonly [string, LockHolder], [, other]: readonly [string, LockHolder]): number {
  return one.token - other.token;
}

/** Undefined if another attempt may succeed. */
function endOf(error: unknown): QueueWatchEnd | undefined {
  if (error instanceof FlotillaError && (error.retryable || error.code === 'cursor_expired')) return undefined;
  return hasCode(error, 'forbidden') ? 'too_wide' : 'failed';
}
