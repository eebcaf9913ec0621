/** Scans the keys for an export, in key order and with bounded memory. Each page shows another moment. */
import type { Store } from '../../client/connect.ts';
import { rangeMarkListener } from '../../client/library-hooks.ts';
import type { ExportRecord } from './export-format.ts';

/**
 * Omits leased keys, and calls `onLeased` for each. Imported without its lease, a lock would be held for ever. `onMark`
 * gets the mark of each page.
 */
export async function* exportRecords(
  store: Store,
  prefixes: readonly string[],
  onLeased: () => void,
  onMark?: (mark: string) => void,
): AsyncGenerator<ExportRecord> {
  const options = { metadata: true, [rangeMarkListener]: onMark };
  for (const prefix of disjointInOrder(prefixes)) {
    for await (const { key, value, metadata } of store.scan({ prefix, ...options })) {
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
