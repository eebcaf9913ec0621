/** The results of scans, counts and lookups, in the form that `InstantChecker` compares with a state. */
import { folderOf } from '../../../../src/core/kv/folders.ts';
import { isKeyWithin, type KeyBounds } from '../../../../src/core/kv/key-bounds.ts';
import type { ScanItem, ScanQuery } from '../../../../src/server/service/scan/merge.ts';
import { textOf } from './watch-checker.ts';
import { describeVersion, type KeySpace, type KeyVersion, type Sighting } from './instant-checker.ts';

type ShownFields = Pick<ScanQuery, 'keysOnly' | 'metadata'>;

export interface ScanResult {
  readonly query: ScanQuery;
  readonly items: readonly ScanItem[];
  /** Otherwise the items are only the start of the range. */
  readonly isComplete: boolean;
}

export function scanSighting(source: string, { query, items, isComplete }: ScanResult): Sighting {
  const end = isComplete ? 'and no more' : 'so far';
  return {
    describe: () => `${source} of ${describeBounds(query)} found ${describeItems(items, query)} ${end}`,
    fits(keys) {
      const names = keysWithin(keys, query).map((key) => textOf(folderOf(bytesOf(key), query.folding) ?? bytesOf(key)));
      const expected = [...new Set(query.reverse ? names.reverse() : names)];
      const isExpected = (item: ScanItem, at: number): boolean =>
        textOf(item.folder ?? item.key) === expected[at] && (item.folder !== undefined || shows(item, query, keys));
      return (!isComplete || items.length === expected.length) && items.every(isExpected);
    },
  };
}

export function countSighting(bounds: KeyBounds, count: number): Sighting {
  return {
    describe: () => `a count of ${describeBounds(bounds)} gave ${count}`,
    fits: (keys) => keysWithin(keys, bounds).length === count,
  };
}

export function lookUpSighting(read: readonly string[], items: readonly ScanItem[]): Sighting {
  const fields = { keysOnly: false, metadata: true };
  const found = items.map(({ key }) => textOf(key)).sort();
  return {
    describe: () => `a lookup of ${read.join(', ')} found ${describeItems(items, fields)}`,
    fits(keys) {
      const expected = read.filter((key) => keys.has(key)).sort();
      return expected.join() === found.join() && items.every((item) => shows(item, fields, keys));
    },
  };
}

function shows(item: ScanItem, fields: ShownFields, keys: KeySpace): boolean {
  const stored = keys.get(textOf(item.key));
  if (stored === undefined) return false;
  const { value = stored.value, revision, expiresAt, isLeased = stored.isLeased } = versionIn(item, fields);
  const hasExpiry = expiresAt === (stored.expiresAt ?? expiresAt);
  return value === stored.value && revision === stored.revision && hasExpiry && isLeased === stored.isLeased;
}

function versionIn({ record, leased }: ScanItem, { keysOnly, metadata }: ShownFields): Partial<KeyVersion> {
  return {
    revision: record.revision,
    expiresAt: record.expiresAt,
    ...(!keysOnly && { value: textOf(record.value) }),
    ...(metadata === true && { isLeased: leased === true }),
  };
}

/** In ascending order. */
function keysWithin(keys: KeySpace, bounds: KeyBounds): string[] {
  return [...keys.keys()].filter((key) => isKeyWithin(bytesOf(key), bounds)).sort();
}

function describeItems(items: readonly ScanItem[], fields: ShownFields): string {
  const describe = (item: ScanItem): string =>
    item.folder === undefined ? describeVersion(textOf(item.key), versionIn(item, fields)) : textOf(item.folder);
  return items.map(describe).join(', ') || 'nothing';
}

function describeBounds({ from, to, reverse }: KeyBounds & { readonly reverse?: boolean }): string {
  return `${JSON.stringify(textOf(from))} to ${JSON.stringify(to && textOf(to))}${reverse ? ' in reverse' : ''}`;
}

function bytesOf(key: string): Buffer {
  return Buffer.from(key, 'latin1');
}
