/**
 * The pages of a report of sizes list each folder once and whole. Like a scan, they count every key that exists
 * throughout exactly once, and each key with a size that it had during the request.
 */
import type { SizeEntry } from '../../../../../src/server/service/diagnosis/folder-sizes.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import { Violation } from '../../violation.ts';
import { keyPrefix } from './callers.ts';
import type { KeyHistory } from './key-histories.ts';

const rule = 'sizes';

/** `entries` are those of all pages, for the folders directly below `keyPrefix`. */
export function checkSizes(entries: readonly SizeEntry[], histories: ReadonlyMap<string, KeyHistory>): void {
  const names = entries.map(({ name }) => textOf(name));
  for (const name of new Set([...names, ...Array.from(histories.keys(), entryNameOf)])) {
    const [entry, repeated] = entries.filter((_, at) => names[at] === name);
    if (repeated !== undefined) throw new Violation(rule, `${name} is listed twice`);
    const sizes = [...histories].flatMap(([key, history]) =>
      entryNameOf(key) === name ? [sizesOf(key, history)] : [],
    );
    const presences = sizes.map((possible) => possible.map(Math.sign));
    checkSum(`keys in ${name}`, entry?.keys ?? 0, presences);
    checkSum(`bytes in ${name}`, entry?.bytes ?? 0, sizes);
  }
}

function entryNameOf(key: string): string {
  const end = key.indexOf('/', keyPrefix.length);
  return end < 0 ? key : key.slice(0, end + 1);
}

/** The sizes that a key had during the request, with 0 while it was absent. */
function sizesOf(key: string, { versions, earlier }: KeyHistory): number[] {
  const values = [undefined, ...versions.map(({ value }) => value)].slice(earlier);
  return values.map((value) => (value === undefined ? 0 : key.length + value.length));
}

/** Each term has one of several values. */
function checkSum(what: string, reported: number, terms: readonly (readonly number[])[]): void {
  const min = terms.reduce((sum, possible) => sum + Math.min(...possible), 0);
  const max = terms.reduce((sum, possible) => sum + Math.max(...possible), 0);
  if (reported < min || reported > max)
    throw new Violation(rule, `${reported} ${what} are reported, not ${min} to ${max}`);
}
