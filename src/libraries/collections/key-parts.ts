/** Writes ids and indexed values into keys, so that the keys sort as the values do. This is a stored format. */
import { isDate } from 'node:util/types';
import { isoDate } from '../common/parse.ts';

/** Ends each value. It sorts before every character of an escaped text, so a text sorts before its extensions. */
export const terminator = '!';
export const afterTerminator = '"';
/** Stands for a field that is missing or null. It sorts before every value. */
export const absentPart = 'a:';

/**
 * Undefined if the value cannot be indexed. Byte order is value order within each type. UTF-8 has no lone surrogates,
 * so two such texts would share a key.
 */
export function maybePartOf(value: unknown): string | undefined {
  if (typeof value === 'string') return /\p{Surrogate}/u.test(value) ? undefined : `s:${escape(value)}`;
  if (typeof value === 'boolean') return `b:${String(value)}`;
  if (typeof value === 'number') return Number.isFinite(value) ? `n:${sortableHex(value)}` : undefined;
  if (isDate(value)) return isoDate.test(value.toJSON()) ? `s:${value.toJSON()}` : undefined;
  return undefined;
}

/** The start that all parts of one type share. */
export function typeOfPart(part: string): string {
  return part.slice(0, 's:'.length);
}

/** Doubles sort as integers once a positive one has its sign bit set, and a negative one all its bits inverted. */
function sortableHex(value: number): string {
  const bytes = Buffer.alloc(8);
  // This sets the sign bit, and turns -0 and 0 into the same bytes.
  bytes.writeDoubleBE(-Math.abs(value));
  const sortable = value < 0 ? bytes.map((byte) => ~byte) : bytes;
  return Buffer.from(sortable).toString('hex');
}

/**
 * Removes the terminator, and the braces that would choose a partition. An escape character stands for a run that ends
 * with it, which keeps the order.
 */
export function escape(text: string): string {
  return text.replaceAll(/[\0-%{-~]/g, (character) => {
    const hex = character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0');
    return (character <= '%' ? '%' : '~') + hex;
  });
}

export function unescape(text: string): string {
  return text.replaceAll(/[%~][0-7][\dA-F]/g, (code) => String.fromCharCode(Number.parseInt(code.slice(1), 16)));
}
