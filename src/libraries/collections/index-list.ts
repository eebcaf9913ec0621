/**
 * The indexes that a collection has in the store. A write maintains all of them, whether or not its process declares
 * them. An index is in the list from the moment that its build's key exists.
 *
 * A commit does not compare the list, because all writers would then meet on one key and one partition. Each process
 * caches the list instead, and whatever relies on the writers of a new index first waits for those caches to expire.
 *
 * Safety: let a write maintain every index of a list that was requested at time r. An index that this list lacks was
 * announced after r, because the scan reads each partition linearizably. So nothing reads the records for that index
 * before r + `announcementMs`. If the write is acknowledged by then, that read sees its result. `commit-guard.ts`
 * handles the writes that take longer. The argument compares only durations, so the clocks need not agree.
 */
import { performance } from 'node:perf_hooks';
import type { Store } from '../../client/connect.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import { buildsPrefix, maybeIndexOf, type IndexKeys } from './layout.ts';
import { perCollection } from './per-collection.ts';

export interface ListedIndex {
  readonly index: IndexKeys;
  /** The part of the build's state that a writer needs. */
  readonly state: { readonly built?: boolean; readonly position?: { readonly pass: string } };
  /** The ETag of the build's key. */
  readonly etag: string;
}

/** The wait after an index has been announced. Every writer must assume the same, so it can never be lowered. */
export const announcementMs = 500;

/** How old the list may be at each step of a write. */
export const listAgeMsMax = {
  /** A newer list is read at the same time as the record, so it adds no round trip. */
  start: 0.5 * announcementMs,
  commit: 0.75 * announcementMs,
  /** The rest allows for clocks that run at different rates, and for a timer that fires early. */
  acknowledgement: 0.95 * announcementMs,
};

export class IndexList {
  #indexes: readonly ListedIndex[] = [];
  #requestedAtMs = -Infinity;
  #pending: { readonly requestedAtMs: number; readonly read: Promise<void> } | undefined;

  get indexes(): readonly ListedIndex[] {
    return this.#indexes;
  }

  /** When the read of `indexes` began, or -Infinity before the first. */
  get requestedAtMs(): number {
    return this.#requestedAtMs;
  }

  find({ buildKey }: IndexKeys): ListedIndex | undefined {
    return this.#indexes.find(({ index }) => index.buildKey === buildKey);
  }

  /** Reads the list again if it is older than `ageMsMax`. Callers share a read, so it has the store's timeout. */
  maybeRefresh(
    { store, name }: { readonly store: Store; readonly name: string },
    ageMsMax: number,
  ): Promise<void> | undefined {
    const nowMs = performance.now();
    if (nowMs - this.#requestedAtMs < ageMsMax) return undefined;
    if (this.#pending === undefined || nowMs - this.#pending.requestedAtMs >= ageMsMax) {
      this.#pending = { requestedAtMs: nowMs, read: store.outsideTransaction(() => this.#read(store, name, nowMs)) };
    }
    return this.#pending.read;
  }

  async #read(store: Store, name: string, requestedAtMs: number): Promise<void> {
    const keys = await Array.fromAsync(store.scan({ prefix: buildsPrefix(name), ...latest })).finally(() => {
      if (this.#pending?.requestedAtMs === requestedAtMs) this.#pending = undefined;
    });
    if (requestedAtMs < this.#requestedAtMs) return;
    this.#requestedAtMs = requestedAtMs;
    this.#indexes = keys.flatMap(({ keyText, text, etag }) => {
      const index = maybeIndexOf(name, keyText);
      const state = { ...(maybeJson(text()) as ListedIndex['state'] | undefined) };
      return index === undefined ? [] : [{ index, state, etag }];
    });
  }
}

export const indexListOf = perCollection(() => new IndexList());
