/**
 * Compares the keys that each entry changes with the watched ranges, while the entry is applied. An entry that concerns
 * no watcher is then never read from the log, and wakes no poll.
 */
import { emptyList } from '../../base/lists.ts';
import type { KeyRanges } from '../../core/kv/key-ranges.ts';
import type { StateEvent } from '../../core/kv/types.ts';
import type { Entry } from '../../core/raft/types.ts';
import type { CompactionLimits } from './compaction.ts';

/**
 * Undefined for an entry that concerns every watcher: a new leader, a change of members, or a step of a split. Such
 * an entry ends every poll, or a quiet watch would follow a child partition late.
 */
export type WatchedEvents = readonly StateEvent[] | undefined;

/**
 * A subscriber is woken after this much log even without a match. If this replica fails, the subscriber's position is
 * then still in the logs of the others, and they have little to search.
 */
export const skippedBytesMax = 1024 * 1024;
const skippedShareOfLogMax = 1 / 4;

export interface SubscriptionsOptions {
  readonly appliedIndex: () => number;
  readonly limits: CompactionLimits;
}

export class Subscriptions {
  readonly #options: SubscriptionsOptions;
  #all: Subscription[] = emptyList();

  constructor(options: SubscriptionsOptions) {
    this.#options = options;
  }

  add(ranges: KeyRanges, afterIndex: number): Subscription {
    const subscription = new Subscription(this.#options, ranges, afterIndex);
    this.#all = [...this.#all.filter(({ isClosed }) => !isClosed), subscription];
    return subscription;
  }

  applied(entry: Entry, events: WatchedEvents): void {
    for (const subscription of this.#all) subscription.applied(entry, events);
  }

  /** Call it after entries were applied or a snapshot was installed. */
  wake(): void {
    for (const subscription of this.#all) subscription.maybeWake();
  }

  stop(): void {
    for (const subscription of this.#all) subscription.close();
  }
}

/** Invariant: no entry with `from` < index <= `through` concerns the subscriber. */
export class Subscription {
  readonly #options: SubscriptionsOptions;
  #ranges: KeyRanges;
  #from: number;
  #through: number;
  #skippedBytes = 0;
  #isClosed = false;
  #waiter: { readonly goalIndex: number; readonly wake: () => void } | undefined;

  constructor(options: SubscriptionsOptions, ranges: KeyRanges, afterIndex: number) {
    this.#options = options;
    this.#ranges = ranges;
    this.#from = afterIndex;
    this.#through = afterIndex;
  }

  get ranges(): KeyRanges {
    return this.#ranges;
  }

  get through(): number {
    return this.#through;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether there are applied entries after `through`, which must be read from the log. */
  get hasUnread(): boolean {
    return this.#through < this.#options.appliedIndex();
  }

  /** The subscriber has everything up to `index`. Afterwards, `from` = `index` <= `through`. */
  seek(index: number): void {
    if (index < this.#from || index >= this.#through) {
      this.#through = index;
      this.#skippedBytes = 0;
    }
    this.#from = index;
  }

  /** Safety: entries after `afterIndex` that were skipped for the old ranges may concern the new ones. */
  replaceRanges(ranges: KeyRanges, afterIndex: number): void {
    this.#ranges = ranges;
    this.#through = Math.max(this.#from, Math.min(this.#through, afterIndex));
  }

  isDue(goalIndex: number): boolean {
    return this.#isClosed || this.hasUnread || this.#through >= goalIndex;
  }

  /** Calls back once, when it `isDue`. Replaces any earlier waiter. */
  wait(goalIndex: number, wake: () => void): void {
    this.#waiter = { goalIndex, wake };
    this.maybeWake();
  }

  maybeWake(): void {
    const waiter = this.#waiter;
    if (waiter === undefined || !this.isDue(waiter.goalIndex)) return;
    this.#waiter = undefined;
    waiter.wake();
  }

  /** Safety: `through` advances by one entry at a time, so it stops before a match and before a snapshot. */
  applied({ index, body }: Entry, events: WatchedEvents): void {
    if (this.#isClosed || index !== this.#through + 1) return;
    if (events === undefined || this.#ranges.hasAny(events)) return;
    const { logKeepBytes, logKeepEntries } = this.#options.limits;
    this.#skippedBytes += body.length;
    if (this.#skippedBytes > Math.min(skippedBytesMax, logKeepBytes * skippedShareOfLogMax)) return;
    if (index - this.#from <= logKeepEntries * skippedShareOfLogMax) this.#through = index;
  }

  close(): void {
    this.#isClosed = true;
    this.maybeWake();
  }
}
