/** The keys that a listing selects, and how to narrow them to the part before or after one of its items. */
import { prefixEnd, successor } from '../../base/bytes.ts';
import { bytesOf } from '../calls/request-parts.ts';
import type { Key } from '../options.ts';

export interface KeyRange {
  readonly prefix?: Key;
  readonly start?: Key;
  readonly end?: Key;
  readonly delimiter?: Key | undefined;
  readonly reverse?: boolean;
}

/** Expresses the option `after` with `start` and `end`, which nodes of every version know. */
export function withoutAfter<Range extends KeyRange & { readonly after?: Key }>(range: Range): Range {
  const { after, ...rest } = range;
  return after === undefined || after.length === 0
    ? (rest as Range)
    : partAfter(rest as Range, bytesOf(after, 'after'));
}

/** The part that is listed after `key`, and after its folder if it is in one. Safety: it never exceeds `range`. */
export function partAfter<Range extends KeyRange>(range: Range, key: Buffer): Range {
  const { first, next } = spanOf(range, key);
  if (range.reverse === true) return below(range, first);
  return next === undefined ? below(atOrAbove(range, first), first) : atOrAbove(range, next);
}

/** The part that is listed up to and including `key`, or its folder. */
export function partThrough<Range extends KeyRange>(range: Range, key: Buffer): Range {
  const { first, next } = spanOf(range, key);
  if (range.reverse === true) return atOrAbove(range, first);
  return next === undefined ? range : below(range, next);
}

export function contains({ prefix = '', start = '', end }: KeyRange, key: Buffer): boolean {
  const head = bytesOf(prefix, 'prefix');
  if (!head.equals(key.subarray(0, head.length)) || key.compare(bytesOf(start, 'start')) < 0) return false;
  return end === undefined || key.compare(bytesOf(end, 'end')) < 0;
}

/** Undefined if the key is listed by itself. */
export function folderOf({ prefix = '', delimiter = '' }: KeyRange, key: Buffer): Buffer | undefined {
  if (delimiter.length === 0) return undefined;
  const separator = bytesOf(delimiter, 'delimiter');
  const at = key.indexOf(separator, bytesOf(prefix, 'prefix').length);
  return at === -1 ? undefined : key.subarray(0, at + separator.length);
}

/** The keys that one item stands for. `next` is the lowest key above them, if there is one. */
function spanOf(range: KeyRange, key: Buffer): { readonly first: Buffer; readonly next: Buffer | undefined } {
  const folder = folderOf(range, key);
  return folder === undefined ? { first: key, next: successor(key) } : { first: folder, next: prefixEnd(folder) };
}

function atOrAbove<Range extends KeyRange>(range: Range, start: Buffer): Range {
  return start.compare(bytesOf(range.start ?? '', 'start')) > 0 ? { ...range, start } : range;
}

function below<Range extends KeyRange>(range: Range, end: Buffer): Range {
  return range.end === undefined || end.compare(bytesOf(range.end, 'end')) < 0 ? { ...range, end } : range;
}
