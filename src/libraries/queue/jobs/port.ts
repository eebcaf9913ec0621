/**
 * The part of a store that this folder needs. The folder uses no Node.js API, so that the console can run the library's
 * own transitions in a browser.
 */
import type { QueueWrite } from './layout.ts';

const entriesPerPage = 1000;

export interface StoredValue {
  readonly etag: string;
  readonly text: () => string;
}

export interface StoredEntry extends StoredValue {
  readonly keyText: string;
}

export interface QueueKeyRange {
  readonly prefix: string;
  /** Inclusive. */
  readonly start?: string;
  /** Exclusive. */
  readonly end?: string;
}

export interface QueuePageRequest extends QueueKeyRange {
  /** Continues after this key, or after its folder. */
  readonly after?: string;
  readonly limit: number;
}

export interface QueueReader {
  get(key: string): Promise<StoredValue | undefined>;
  /** The time that due times refer to, for a caller whose own clock may be wrong, such as a browser. */
  readonly nowMs?: () => number;
}

export function nowOf(reader: QueueReader): number {
  return reader.nowMs?.() ?? Date.now();
}

export interface QueueStore extends QueueReader {
  /** A page has fewer than `limit` items only at the end of the range. */
  entries(request: QueuePageRequest): Promise<readonly StoredEntry[]>;
  /** Like `entries`, without values. With a delimiter, a folder takes the place of its keys. */
  keys(request: QueuePageRequest & { readonly delimiter?: string }): Promise<readonly string[]>;
  count(range: QueueKeyRange): Promise<number>;
  /** Like `store.transaction`: it runs the function again if a key that it has read with `get` has changed. */
  transaction<Result>(run: (tx: QueueTx) => Promise<Result>): Promise<Result>;
}

/** `get` sees the transaction's own writes. */
export interface QueueTx extends QueueReader {
  /** The commit need not compare the range, because the caller also reads the keys on which it depends. */
  scan(range: QueueKeyRange & { readonly limit: number }): AsyncIterable<{ readonly keyText: string }>;
  set(key: string, value: string, options: { readonly contentType: string; readonly ttl?: string }): void;
  delete(key: string): void;
}

export function write(tx: QueueTx, writes: readonly QueueWrite[]): void {
  for (const each of writes) {
    if (each.op === 'delete') {
      tx.delete(each.key);
    } else {
      const { op: _op, key, value, ...options } = each;
      tx.set(key, value, options);
    }
  }
}

export async function* pagesOf(store: QueueStore, range: QueueKeyRange): AsyncGenerator<readonly StoredEntry[]> {
  const limit = entriesPerPage;
  let page = await store.entries({ ...range, limit });
  yield page;
  while (page.length === limit) {
    page = await store.entries({ ...range, after: (page.at(-1) as StoredEntry).keyText, limit });
    yield page;
  }
}
