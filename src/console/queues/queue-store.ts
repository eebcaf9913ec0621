/**
 * Gives the queue library a store on top of the HTTP API, so that the console runs the library's own transitions. Keys
 * have one character for each byte here. A queue's own keys are ASCII, and a namespace may be any bytes.
 */
import type { ResponseBody } from '../../api/schemas.ts';
import type { QueueKeyRange, QueuePageRequest, QueueStore, StoredEntry } from '../../libraries/queue/jobs/port.ts';
import { nodeNow, requestJson } from '../api/http.ts';
import { latestHeaders, scanPage } from '../api/scan.ts';
import { bytesOf, keyFromBase64, keyFromJson, keyFromText, type Key } from '../keys/key.ts';
import { withPollLimit } from '../ui/use-poll.ts';
import { BatchedReads } from './batched-reads.ts';
import { runTransaction } from './transaction.ts';

export function queueStore(namespace: Key, signal?: AbortSignal): QueueStore {
  const reads = new BatchedReads(signal);
  const storedKey = (key: string): Key => (namespace + key.replaceAll(/[^\0-\xff]/gu, keyFromText)) as Key;
  const read = <Body>(path: string): Promise<Body> =>
    withPollLimit(() => requestJson<Body>(path, { headers: latestHeaders, signal }));

  function queryOf(range: QueueKeyRange & { readonly after?: string; readonly delimiter?: string }): URLSearchParams {
    const query = new URLSearchParams();
    for (const name of ['prefix', 'start', 'end', 'after'] as const) {
      const key = range[name];
      if (key !== undefined) query.set(`${name}Base64`, btoa(storedKey(key)));
    }
    if (range.delimiter !== undefined) query.set('delimiter', range.delimiter);
    return query;
  }

  /** A node may end a page early, so this asks until it has `limit` items. */
  async function scan(request: QueuePageRequest, keysOnly: boolean): Promise<StoredEntry[]> {
    const query = queryOf(request);
    query.set('keys_only', String(keysOnly));
    const entries: StoredEntry[] = [];
    for (;;) {
      const page = await withPollLimit(() => scanPage(query.toString(), request.limit - entries.length, signal));
      entries.push(...entriesOf(page).map((entry) => ({ ...entry, keyText: entry.keyText.slice(namespace.length) })));
      if (page.cursor === undefined || entries.length >= request.limit) return entries;
      query.set('cursor', page.cursor);
    }
  }

  const store: QueueStore = {
    nowMs: nodeNow,
    get: (key) => reads.get(storedKey(key)),
    entries: (request) => scan(request, false),
    keys: async (request) => (await scan(request, true)).map(({ keyText }) => keyText),
    async count(range) {
      const query = queryOf(range);
      let count = 0;
      for (let cursor: string | undefined = '0'; cursor !== undefined;) {
        query.set('cursor', cursor);
        const step: ResponseBody<'count'> = await read(`/v1/count?${query.toString()}`);
        count += step.count;
        cursor = step.cursor;
      }
      return count;
    },
    transaction: (run) => runTransaction({ store, storedKey }, run),
  };
  return store;
}

/** Keys and folders together, in key order. */
function entriesOf({ items, prefixes = [] }: ResponseBody<'scan'>): StoredEntry[] {
  const keys = items.map((item) => ({
    keyText: keyFromJson(item),
    etag: item.etag,
    text: () => item.value ?? new TextDecoder().decode(bytesOf(atob(item.valueBase64 ?? ''))),
  }));
  const folders = prefixes.map(({ prefix, prefixBase64 = '' }) => ({
    keyText: prefix === undefined ? keyFromBase64(prefixBase64) : keyFromText(prefix),
    etag: '',
    text: () => '',
  }));
  return [...keys, ...folders].sort((one, other) => (one.keyText < other.keyText ? -1 : 1));
}
