/**
 * Builds and drops indexes.
 *
 * Safety: every writer already maintains the index, so a record that is written during the build has its entry, or
 * keeps its value and is still to be visited. The build adds an entry in a transaction that reads the record, so it
 * never adds one for a replaced value. Writers do not read the build's key, which therefore locks none of them.
 */
import { performance } from 'node:perf_hooks';
import { sleep } from '../../base/real-timers.ts';
import type { CallOptions, Store, Tx } from '../connect.ts';
import { maybeDecode } from '../library/codec.ts';
import { invalid, refusal } from '../library/errors.ts';
import { inOrder } from '../library/in-order.ts';
import { asJson, maybeJson } from '../library/json.ts';
import { applyChange } from './change.ts';
import type { Definition } from './definition.ts';
import type { IndexKeys } from './layout.ts';

/** `after` is the id of the last record that has been visited. */
type Progress = Readonly<{ built: boolean; after?: string | undefined }>;

const recordsPerStep = 200;
/** Few enough that the application's writes rarely make a transaction start again. */
const recordsPerTransaction = 20;
/** How long lookups rely on having seen that an index is built. */
const builtTrustMs = 1000;

export async function buildIndex(store: Store, definition: Definition, index: IndexKeys, call: CallOptions) {
  const { records } = definition;
  const key = index.buildKey;
  for (;;) {
    const marker = await store.get(key, call);
    let progress = marker?.json<Progress>() ?? { built: false };
    if (progress.built) return;
    // The key is created before the first step, so that its ETag shows whether the index was dropped during any step.
    if (marker !== undefined) {
      const range = records.rangeOf({ gt: progress.after });
      const { entries, cursor } = await store.page({ ...range, ...call, keysOnly: true, limit: recordsPerStep });
      const ids = entries.map(({ keyText }) => records.idOf(keyText));
      progress = cursor === undefined ? { built: true } : { built: false, after: ids.at(-1) };
      const groups = [];
      while (ids.length > 0) groups.push(ids.splice(0, recordsPerTransaction));
      const add = (group: string[]) => (tx: Tx) => allOf(group.map((id) => addEntry(definition, tx, index, id)));
      await allOf(groups.map((group) => store.transaction(add(group), call)));
    }
    // If this fails, another process is building too, and the next step continues from its progress.
    const then = [{ op: 'put', key, value: JSON.stringify(progress), ...asJson } as const];
    await store.txn({ compare: [{ key, etag: marker?.etag ?? null }], then }, call);
  }
}

/**
 * An older record may get an indexed field from a default of the schema. Entries follow the stored JSON, so the field
 * is stored now. A record that does not fit the schema is indexed as it is.
 */
async function addEntry(definition: Definition, tx: Tx, index: IndexKeys, id: string): Promise<void> {
  const key = definition.records.keyOf(id);
  const stored = await tx.get(key);
  if (stored === undefined) return;
  const json = maybeJson(stored.text());
  const decoded = await maybeDecode(definition.schema, stored.text());
  const issues = index.issuesOf(id, decoded);
  if (issues.length > 0) throw invalid('invalid_record', key, issues);
  const value = decoded ?? json;
  const entry = index.entryOf(id, value);
  const fields = Object.fromEntries(index.valuesOf(value).map((each, at) => [index.fields[at] as string, each]));
  const text = entry === index.entryOf(id, json) ? stored.text() : JSON.stringify({ ...(json as object), ...fields });
  const change = { id, stored, text, ttlMs: 'keep', building: index } as const;
  const reading = tx.getMany(index.unique && entry !== undefined ? [entry] : []);
  await inOrder(tx, reading, () => applyChange(definition, tx, change));
}

/** Unlike `Promise.all`, it leaves nothing running when it fails. */
async function allOf(steps: readonly Promise<unknown>[]): Promise<void> {
  for (const step of await Promise.allSettled(steps)) if (step.status === 'rejected') throw step.reason;
}

export async function dropIndex(store: Store, index: IndexKeys, call: CallOptions): Promise<void> {
  await store.delete(index.buildKey, call);
  await sleep(builtTrustMs);
  await store.deletePrefix(index.prefix, call);
  // A build that started meanwhile may have lost entries.
  await store.delete(index.buildKey, call);
}

/** Returns a function that fails with `index_not_built` unless the index is complete. */
export function builtCheck(store: Store, index: IndexKeys): (call: CallOptions) => Promise<void> {
  let trustedUntilMs = 0;
  return async (call) => {
    const nowMs = performance.now();
    if (nowMs < trustedUntilMs) return;
    // This read stays outside a caller's transaction, which would lock the key. Unlike `get`, `batch` allows that.
    const [read] = await store.batch([{ op: 'get', key: index.buildKey }], call);
    if (read.type === 'failed') throw read.error;
    const detail = `The index "${index.name}" is not built. Call buildIndexes() once every writer declares it.`;
    if (read.entry?.json<Progress>().built !== true) throw refusal('index_not_built', detail, { index: index.name });
    trustedUntilMs = nowMs + builtTrustMs;
  };
}
