/** Ranges of keys, and a short summary of the keys that transactions have locked. */
import type { ReadonlyTransactionTable } from './transaction-table.ts';
import type { KeyRange } from './types.ts';

/** The keys with `from` <= key < `to`. An undefined `to` means no upper bound. */
export type KeyBounds = Pick<KeyRange, 'from' | 'to'>;

const lockedRangesMax = 64;

export function overlap(one: KeyBounds, other: KeyBounds): boolean {
  const startsBefore = ({ from }: KeyBounds, { to }: KeyBounds): boolean =>
    to === undefined || Buffer.compare(from, to) < 0;
  return startsBefore(one, other) && startsBefore(other, one);
}

export function isKeyWithin(key: Uint8Array, { from, to }: KeyBounds): boolean {
  return Buffer.compare(key, from) >= 0 && (to === undefined || Buffer.compare(key, to) < 0);
}

export function isWithin({ from, to }: KeyBounds, outer: KeyBounds): boolean {
  const endsWithin = outer.to === undefined || (to !== undefined && Buffer.compare(to, outer.to) <= 0);
  return endsWithin && Buffer.compare(from, outer.from) >= 0;
}

/** A few ranges that contain every locked key. With many locks, they contain other keys too. */
export function lockedRanges(table: Pick<ReadonlyTransactionTable, 'locks'>): KeyBounds[] {
  const names = Array.from(table.locks(), ([name]) => name).sort();
  const perRange = Math.ceil(names.length / lockedRangesMax);
  const ranges: KeyBounds[] = [];
  for (let at = 0; at < names.length; at += perRange) {
    const first = names[at] as string;
    const last = names[Math.min(at + perRange, names.length) - 1] as string;
    ranges.push({ from: Buffer.from(first, 'latin1'), to: Buffer.from(`${last}\0`, 'latin1') });
  }
  return ranges;
}
