/** Chooses the scans of an export. Read one after the other, they have each key once, in key order. */
import { commonPrefix, prefixEnd } from '../../base/bytes.ts';
import { FlotillaError, type ScanEntry, type Store } from '../../client/connect.ts';

/** The entries have their metadata. */
export type ExportScan = AsyncIterable<ScanEntry> | Iterable<ScanEntry>;

/** The scans share one snapshot, which ends with the iteration. The prefix `''` selects all keys. */
export async function* scansAtOneInstant(store: Store, prefixes: readonly string[]): AsyncGenerator<ExportScan> {
  const range = disjointInOrder(prefixes);
  await using snapshot = await store.snapshot(commonPrefix(range)).catch((error: unknown) => {
    if (error instanceof FlotillaError && error.code === 'feature_not_enabled') return undefined;
    throw error;
  });
  if (snapshot === undefined) yield await readSinglePage(store, range);
  else for (const prefix of range) yield snapshot.scan({ prefix, metadata: true });
}

/** Each page shows another moment. */
export function latestScans(store: Store, prefixes: readonly string[]): ExportScan[] {
  return disjointInOrder(prefixes).map((prefix) => store.scan({ prefix, metadata: true, consistency: 'latest' }));
}

/** While a member runs 0.9, only one page can show one instant, so that page also spans the keys between the prefixes. */
async function readSinglePage(store: Store, range: readonly Buffer[]): Promise<ScanEntry[]> {
  const end = prefixEnd(range.at(-1) as Buffer);
  const span = { prefix: commonPrefix(range), start: range[0] as Buffer, ...(end && { end }) };
  try {
    const entries = await Array.fromAsync(store.scan({ ...span, metadata: true, consistency: 'snapshot' }));
    return entries.filter(({ key }) => {
      const bytes = Buffer.from(key);
      return range.some((prefix) => prefix.equals(bytes.subarray(0, prefix.length)));
    });
  } catch (cause) {
    const problem = cause instanceof FlotillaError ? singlePageProblems[cause.code] : undefined;
    if (problem === undefined) throw cause;
    const detail =
      `${problem} until all nodes, or the host of an embedded store, run 0.10 or later. Finish the upgrade, ` +
      'export with the flotilla command of 0.9, or pass --no-atomic to accept keys from different moments.';
    throw new FlotillaError({ code: 'feature_not_enabled', detail, outcome: 'not_applied', retryable: false, cause });
  }
}

const singlePageProblems: Partial<Record<FlotillaError['code'], string>> = {
  value_too_large: 'The export spans more than one page of keys, which cannot show one moment',
  txn_conflict: 'The keys keep changing, so the export cannot show one moment',
  forbidden: 'The token lacks a read grant for all keys from the first prefix to the last, which an export needs',
};

/** Omits each prefix that another covers. */
function disjointInOrder(prefixes: readonly string[]): Buffer[] {
  return [...new Set(prefixes)]
    .filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)))
    .map((prefix) => Buffer.from(prefix))
    .sort((one, other) => one.compare(other));
}
