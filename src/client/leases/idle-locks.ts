/**
 * A request that waits for a lock needs a connection, and is repeated every few seconds. A standby that waits for a
 * thousand locks cannot afford that. So once a store follows more than a few locks, one watch of their common prefix
 * copies their queues, and a waiter parks (`parking.ts`): it sends nothing until the copy shows that it is first. The observers of
 * elections read the same copy. If the token may not read the common prefix, the locks are divided among longer ones.
 *
 * Safety: the copy only decides when to ask. A parked waiter keeps its key and its lease, and only the response to a
 * lock request grants the lock, so a wrong copy cannot affect exclusion, order or tokens.
 */
import { performance } from 'node:perf_hooks';
import { leaseLimits } from './limits.ts';
import { QueueWatch, type QueueCopy, type WatchPrefix } from './queue-watch.ts';

/** `ask`: no watch covers the lock, so the follower needs its own request or watch. `unknown`: it has no listing yet. */
export type SharedQueue = QueueCopy | 'ask' | 'unknown';

/** A waiter's or observer's view of one lock. */
export interface LockFollower {
  /** The prefix of the lock's keys. */
  readonly prefix: Buffer;
  readonly queue: () => SharedQueue;
  /** Called when the result of `queue` may have changed. */
  onChange: (() => void) | undefined;
  readonly leave: () => void;
}

export class IdleLocks {
  readonly #watchPrefix: WatchPrefix;
  /** By the prefix of the lock's keys, in Latin-1. */
  readonly #followers = new Map<string, Set<LockFollower>>();
  /** No prefix of one starts with that of another. */
  readonly #watches = new Set<QueueWatch>();
  /** Prefixes that cannot be watched. Neither can their own prefixes. */
  #tooWide: string[] = [];
  /** After any other failure, no watch starts until this time. */
  #pausedUntilMs = -Infinity;

  constructor(watchPrefix: WatchPrefix) {
    this.#watchPrefix = watchPrefix;
  }

  /** Call `leave` on the result when the wait or the observation ends. */
  follow(prefix: Buffer): LockFollower {
    const lock = prefix.toString('latin1');
    const followers = this.#followers.get(lock) ?? new Set();
    const follower: LockFollower = {
      prefix,
      queue: () => this.#queueOf(lock),
      onChange: undefined,
      leave: () => {
        if (followers.delete(follower) && followers.size === 0) this.#forget(lock);
      },
    };
    this.#followers.set(lock, followers.add(follower));
    return follower;
  }

  #queueOf(lock: string): SharedQueue {
    const watch = this.#watchOf(lock) ?? this.#maybeWatch(lock);
    return watch === undefined ? 'ask' : (watch.queueOf(lock) ?? 'unknown');
  }

  #watchOf(lock: string): QueueWatch | undefined {
    for (const watch of this.#watches) if (lock.startsWith(watch.prefix)) return watch;
    return undefined;
  }

  /** Watches the largest group of locks that includes `lock` and has a usable prefix, unless that group is small. */
  #maybeWatch(lock: string): QueueWatch | undefined {
    if (performance.now() < this.#pausedUntilMs) return undefined;
    for (let group = [...this.#followers.keys()]; group.length > leaseLimits.unwatchedLocksMax;) {
      const prefix = group.reduce(commonPrefix, lock);
      if (!this.#tooWide.some((wide) => wide.startsWith(prefix))) return this.#watch(prefix);
      group = group.filter((other) => other[prefix.length] === lock[prefix.length]);
    }
    return undefined;
  }

  #watch(prefix: string): QueueWatch {
    for (const narrower of this.#watches) if (narrower.prefix.startsWith(prefix)) this.#close(narrower);
    const watch: QueueWatch = new QueueWatch(prefix, {
      watch: this.#watchPrefix,
      locksMax: () => this.#followers.size + leaseLimits.otherLocksMax,
      onChange: (lock) => (lock === undefined ? this.#notifyUnder(prefix) : this.#notify(lock)),
      onEnd: (end) => {
        if (end === 'too_wide') this.#tooWide.push(prefix);
        else this.#pausedUntilMs = performance.now() + leaseLimits.queueWatchPauseMs;
        this.#close(watch);
      },
    });
    this.#watches.add(watch);
    return watch;
  }

  #close(watch: QueueWatch): void {
    watch.close();
    this.#watches.delete(watch);
    this.#notifyUnder(watch.prefix);
  }

  #forget(lock: string): void {
    this.#followers.delete(lock);
    if (this.#followers.size === 0) this.#tooWide = [];
    const watch = this.#watchOf(lock);
    if (watch === undefined) return;
    for (const other of this.#followers.keys()) if (other.startsWith(watch.prefix)) return;
    this.#close(watch);
  }

  #notifyUnder(prefix: string): void {
    for (const lock of this.#followers.keys()) if (lock.startsWith(prefix)) this.#notify(lock);
  }

  #notify(lock: string): void {
    for (const follower of this.#followers.get(lock) ?? []) follower.onChange?.();
  }
}

function commonPrefix(one: string, other: string): string {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length += 1;
  return one.slice(0, length);
}
