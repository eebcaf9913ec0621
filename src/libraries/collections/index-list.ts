/**
 * The indexes that a collection has in the store. A write maintains all of them, whether or not its process declares
 * them. An index is in the list from the moment that its build's key exists. The list comes from the collection's
 * catalog, or else from a scan of those keys, which needs every partition.
 *
 * A commit does not compare the list, because all writers would then meet on one key and one partition. Each process
 * caches the list instead, and whatever relies on the writers of a new index first waits for those caches to expire.
 *
 * Safety: let a write maintain every index of a list that was requested at time r. An index that this list lacks was
 * announced after r, because each key is read linearizably. So nothing reads the records for that index
 * before r + `announcementMs`. If the write is acknowledged by then, that read sees its result. `commit-guard.ts`
 * handles the writes that take longer. The argument compares only durations, so the clocks need not agree. It also
 * holds for the entries of absent fields, which a write maintains if its list has come from a catalog.
 */
import { performance } from 'node:perf_hooks';
import type { Entry } from '../../client/connect.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import { catalogKey, createCatalogIfEmpty, itemsOf, type CollectionHome } from './catalog.ts';
import { buildsPrefix, maybeIndexOf, type IndexKeys } from './layout.ts';
import { perCollection } from './per-collection.ts';

export interface ListedIndex {
  readonly index: IndexKeys;
  /** The part of the build's state that a writer needs. */
  readonly state: { readonly built?: boolean; readonly position?: { readonly pass: string } };
  /** The index's id in the catalog, or else the ETag of the build's key. */
  readonly listing: string;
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
  #hasCatalog = false;
  #creating: Promise<void> | undefined;
  #requestedAtMs = -Infinity;
  #pending: { readonly requestedAtMs: number; readonly read: Promise<void> } | undefined;

  get indexes(): readonly ListedIndex[] {
    return this.#indexes;
  }

  get hasCatalog(): boolean {
    return this.#hasCatalog;
  }

  /** When the read of `indexes` began, or -Infinity before the first. */
  get requestedAtMs(): number {
    return this.#requestedAtMs;
  }

  find({ buildKey }: IndexKeys): ListedIndex | undefined {
    return this.#indexes.find(({ index }) => index.buildKey === buildKey);
  }

  /** Reads the list again if it is older than `ageMsMax`. Callers share a read, so it has the store's timeout. */
  maybeRefresh(home: CollectionHome, ageMsMax: number): Promise<void> | undefined {
    const nowMs = performance.now();
    if (nowMs - this.#requestedAtMs < ageMsMax) return undefined;
    if (this.#pending === undefined || nowMs - this.#pending.requestedAtMs >= ageMsMax) {
      this.#pending = { requestedAtMs: nowMs, read: home.store.outsideTransaction(() => this.#read(home, nowMs)) };
    }
    return this.#pending.read;
  }

  /** Call it before a write, once the list has been read. A new collection then gets its catalog. */
  maybeCreateCatalog(home: CollectionHome): Promise<void> | undefined {
    if (this.#hasCatalog || this.#indexes.length > 0) return undefined;
    // The write is correct without one, as when its token may only read the builds' keys.
    this.#creating ??= home.store.outsideTransaction(() => createCatalogIfEmpty(home, {})).catch(() => undefined);
    return this.#creating;
  }

  async #read(home: CollectionHome, requestedAtMs: number): Promise<void> {
    const { hasCatalog, indexes } = await readList(home, this.#hasCatalog).finally(() => {
      if (this.#pending?.requestedAtMs === requestedAtMs) this.#pending = undefined;
    });
    if (requestedAtMs < this.#requestedAtMs) return;
    this.#requestedAtMs = requestedAtMs;
    this.#hasCatalog = hasCatalog;
    this.#indexes = indexes;
    if (hasCatalog) this.#creating = undefined;
  }
}

/** Unless a catalog is expected, the scan starts at once, so that a collection without one takes no longer. */
async function readList(
  home: CollectionHome,
  expectsCatalog: boolean,
): Promise<{ hasCatalog: boolean; indexes: ListedIndex[] }> {
  const stop = new AbortController();
  const scanning = expectsCatalog ? undefined : scanBuilds(home, stop.signal);
  scanning?.catch(() => undefined);
  try {
    const catalog = await home.store.get(catalogKey(home.name));
    if (catalog !== undefined) return { hasCatalog: true, indexes: indexesOf(home.name, catalog) };
    return { hasCatalog: false, indexes: await (scanning ?? scanBuilds(home, stop.signal)) };
  } finally {
    if (scanning !== undefined) stop.abort();
  }
}

function indexesOf(name: string, catalog: Entry): ListedIndex[] {
  return Object.entries(itemsOf(catalog)).flatMap(([path, item]) => {
    const index = maybeIndexOf(name, buildsPrefix(name) + path);
    return index === undefined || item === undefined ? [] : [{ index, state: item, listing: item.id }];
  });
}

async function scanBuilds({ store, name }: CollectionHome, signal: AbortSignal): Promise<ListedIndex[]> {
  const keys = await Array.fromAsync(store.scan({ prefix: buildsPrefix(name), ...latest, signal }));
  return keys.flatMap(({ keyText, text, etag }) => {
    const index = maybeIndexOf(name, keyText);
    const state = { ...(maybeJson(text()) as ListedIndex['state'] | undefined) };
    return index === undefined ? [] : [{ index, state, listing: etag }];
  });
}

export const indexListOf = perCollection(() => new IndexList());
