/** How a value's bytes appear in the page. */
import { decodeUtf8, encodeUtf8 } from './key.ts';

export type Bytes = Uint8Array<ArrayBuffer>;

/** Undefined for a binary value: one that is not UTF-8, or has control characters other than whitespace. */
export function valueText(bytes: Bytes): string | undefined {
  const text = decodeUtf8(bytes);
  return text === undefined || /(?![\t\n\r])\p{Cc}/u.test(text) ? undefined : text;
}

export const withLineFeeds = (text: string): string => text.replaceAll(/\r\n?/g, '\n');

const usesOnlyCrlf = (text: string): boolean => text.includes('\r') && !/\r(?!\n)|(?<!\r)\n/.test(text);

/** Uniform CRLF is edited as LF. In a text with mixed line endings, each CR stays a character that the user sees. */
export const editableText = (text: string): string => (usesOnlyCrlf(text) ? withLineFeeds(text) : text);

/** How the editor stores the line breaks that are typed or pasted into this value. */
export const lineBreakOf = (original: Bytes): 'CRLF' | 'LF' =>
  usesOnlyCrlf(valueText(original) ?? '') ? 'CRLF' : 'LF';

/** The bytes to store for `edited`, the editor's version of `original`. Unchanged parts keep their exact bytes. */
export function editedBytes(original: Bytes, edited: string): Bytes {
  return encodeUtf8(lineBreakOf(original) === 'CRLF' ? edited.replaceAll('\n', '\r\n') : edited);
}

/** The first `rows` lines of a dump like that of `hexdump -C`. */
export function hexDump(bytes: Bytes, rows: number): string {
  const lines = Array.from({ length: Math.min(rows, Math.ceil(bytes.length / 16)) }, (_, row) => {
    const line = [...bytes.subarray(16 * row, 16 * row + 16)];
    const codes = line.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const characters = line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    return `${(16 * row).toString(16).padStart(4, '0')}  ${codes.padEnd(47)}  ${characters}`;
  });
  return [...lines, ...(bytes.length > 16 * rows ? ['…'] : [])].join('\n');
}

/** The content type of a new key whose value is typed. */
export const defaultContentType = 'text/plain; charset=utf-8';
