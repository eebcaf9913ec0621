/**
 * Folders in a scan with a delimiter. A key's folder is its prefix up to and including the first delimiter after the
 * scanned prefix. The keys of a folder are contiguous in byte order, so a reader that has found one can skip the rest.
 */
import { asBuffer, prefixEnd, successor } from '../../base/bytes.ts';
import type { Folding } from './types.ts';

interface DirectedKeyRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly reverse: boolean;
}

/** Undefined if the key is listed by itself. */
export function folderOf(key: Uint8Array, folding: Folding | undefined): Buffer | undefined {
  if (folding === undefined) return undefined;
  const bytes = asBuffer(key);
  const at = bytes.indexOf(folding.delimiter, folding.prefixBytes);
  return at === -1 ? undefined : bytes.subarray(0, at + folding.delimiter.length);
}

export function isInFolder(key: Uint8Array, folder: Buffer | undefined): boolean {
  return folder !== undefined && key.length >= folder.length && folder.compare(key, 0, folder.length) === 0;
}

/** The rest of a range after `key`, in the direction of reading. */
export function afterKey<Range extends DirectedKeyRange>(range: Range, key: Uint8Array): Range {
  return range.reverse ? { ...range, to: Buffer.from(key) } : { ...range, from: successor(key) };
}

/** The rest of a range after all keys of `folder`, in the direction of reading. It may be empty. */
export function afterFolder<Range extends DirectedKeyRange>(range: Range, folder: Buffer): Range {
  if (range.reverse) return afterKey(range, folder);
  const end = prefixEnd(folder);
  return end === undefined ? { ...range, from: folder, to: folder } : { ...range, from: end };
}

export function isEmptyRange({ from, to }: Pick<DirectedKeyRange, 'from' | 'to'>): boolean {
  return to !== undefined && Buffer.compare(from, to) >= 0;
}
