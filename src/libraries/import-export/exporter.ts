/** Scans the keys for an export, in key order and with bounded memory. Each page shows another moment. */
import type { Store } from '../../client/connect.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import type { ExportRecord } from './export-format.ts';

/** The node also ends a page at a size limit. */
const pageSize = 1000;

/** Omits leased keys, and calls `onLeased` for each. Imported without its lease, a lock would be held for ever. */
export async function* exportRecords(
  store: Store,
  prefixes: readonly string[],
  onLeased: () => void,
): AsyncGenerator<ExportRecord> {
  for (const prefix of disjointInOrder(prefixes)) {
    for await (const { key, value, metadata } of store.scan({ prefix, pageSize, ...flexibleSize, metadata: true })) {
      if (metadata?.leased === true) onLeased();
      else yield { key, value, contentType: metadata?.contentType, ttlMs: metadata?.ttlMs };
    }
  }
}

/** Omits each prefix that another covers, so that no key is read twice. */
export function disjointInOrder(prefixes: readonly string[]): string[] {
  return [...new Set(prefixes)]
    .filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)))
    .sort((one, other) => Buffer.compare(Buffer.from(one), Buffer.from(other)));
}
