/** A range read that returns only its number of keys. A node of an earlier version returns the keys instead. */
import type { KeyRange, RangePage } from './types.ts';

export interface CountRange extends KeyRange {
  readonly countOnly?: true;
}

export interface CountPage extends RangePage {
  /** The number of keys in the page, whose `values` are then empty. */
  readonly counted?: number | undefined;
}

export function isCountOnly(range: CountRange): boolean {
  return range.countOnly === true;
}

export function withoutKeys(page: RangePage): CountPage {
  return { ...page, values: [], counted: page.values.length };
}

export function keysIn({ counted, values }: CountPage): number {
  return counted ?? values.length;
}
