/** Scans the keys for an export, in key order and with bounded memory. Each page shows another moment. */
import { FlotillaError, type Key, type Store } from '../connect.ts';
import { flexibleSize } from '../library-hooks.ts';
import type { ExportRecord } from './export-format.ts';

/** The node also ends a page at a size limit. */
const pageSize = 1000;
/** Each may return a value of the largest size. */
const concurrentGetsMax = 32;

/** Omits leased keys, and calls `onLeased` for each. Imported without its lease, a lock would be held for ever. */
export async function* exportRecords(
  store: Store,
  prefixes: readonly string[],
  onLeased: () => void,
): AsyncGenerator<ExportRecord> {
  for (const prefix of disjointInOrder(prefixes)) yield* recordsUnder(store, prefix, onLeased);
}

/** Omits each prefix that another covers, so that no key is read twice. */
export function disjointInOrder(prefixes: readonly string[]): string[] {
  return [...new Set(prefixes)]
    .filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)))
    .sort((one, other) => Buffer.compare(Buffer.from(one), Buffer.from(other)));
}

async function* recordsUnder(store: Store, prefix: string, onLeased: () => void): AsyncGenerator<ExportRecord> {
  let last: Key | undefined;
  try {
    for await (const { key, value, metadata } of store.scan({ prefix, pageSize, ...flexibleSize, metadata: true })) {
      if (metadata?.leased === true) onLeased();
      else yield { key, value, contentType: metadata?.contentType, ttlMs: metadata?.ttlMs };
      last = key;
    }
  } catch (error) {
    // During a rolling upgrade, any page may be the first to reach an old node.
    if (!(error instanceof FlotillaError && error.code === 'feature_not_enabled')) throw error;
    yield* recordsFromOldNodes(store, prefix, last);
  }
}

/** Scans of the first release omit content types, so each key is read with a get. Such a cluster has no leases. */
async function* recordsFromOldNodes(store: Store, prefix: string, last: Key | undefined): AsyncGenerator<ExportRecord> {
  const keys: Key[] = [];
  for await (const { key } of store.scan({ prefix, keysOnly: true, ...(last !== undefined && { start: last }) })) {
    if (last !== undefined && Buffer.from(key).equals(Buffer.from(last))) continue;
    if (keys.push(key) === concurrentGetsMax) yield* read(store, keys.splice(0));
  }
  yield* read(store, keys);
}

async function* read(store: Store, keys: readonly Key[]): AsyncGenerator<ExportRecord> {
  const entries = await store.getMany(keys, { atomic: false });
  for (const [at, key] of keys.entries()) {
    const entry = entries[at];
    if (entry === undefined) continue;
    const { value, contentType, expiresAt } = entry;
    yield { key, value, contentType, ttlMs: expiresAt && Math.max(1, expiresAt.getTime() - Date.now()) };
  }
}
