/**
 * A transaction names a key by its bytes in Latin-1, so that a string and its UTF-8 are one key, and names sort as keys
 * do. A range takes turns like a key (`key-turns.ts`), under a name that no key can have.
 */
import { quoteKey } from '../../api/quote-key.ts';
import { bytesOf } from '../calls/request-parts.ts';
import type { KeyRange } from '../keys/key-range.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { Key } from '../options.ts';

/** Not a character of Latin-1. */
const separator = '\u0100';

export function nameOf(key: Key): string {
  return bytesOf(key, 'key').toString('latin1');
}

export function bytesNamed(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}

/** With the prefix of the namespace. */
export function storedName(keys: KeySpace, name: string): string {
  return nameOf(keys.key(bytesNamed(name)));
}

export function rangeName(keys: KeySpace, { prefix = '', start = '', end = '' }: KeyRange): string {
  return [keys.range({ prefix }).prefix, start, end].map(nameOf).join(separator);
}

export function isRangeName(name: string): boolean {
  return name.includes(separator);
}

/** For an error message. A range is shown by its prefix, or else its start. */
export function quoteName(name: string): string {
  const [prefix = '', start = ''] = name.split(separator);
  return quoteKey(bytesNamed(prefix === '' ? start : prefix));
}
