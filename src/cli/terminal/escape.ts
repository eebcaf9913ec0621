/** Escapes text that could move the cursor, forge a line or reverse the writing direction on a terminal. */
import { isUtf8 } from 'node:buffer';

const controls = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;
const named: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** For a field within a line. Data that is not UTF-8 is shown as ASCII and `\xNN`. */
export function escapeField(data: string | Uint8Array): string {
  return escape(data, '');
}

/** Keeps the newlines and tabs of text. Valid JSON stays valid and keeps its meaning. */
export function escapeLines(data: string | Uint8Array): string {
  return escape(data, '\n\t');
}

function escape(data: string | Uint8Array, kept: string): string {
  if (typeof data === 'string') {
    return data.replaceAll(controls, (one) => (kept.includes(one) ? one : (named[one] ?? `\\u${hex(one, 4)}`)));
  }
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.byteLength);
  if (isUtf8(bytes)) return escape(bytes.toString(), kept);
  return bytes.toString('latin1').replaceAll(/[^\x20-\x7e]/g, (byte) => `\\x${hex(byte, 2)}`);
}

function hex(character: string, digits: number): string {
  return character.charCodeAt(0).toString(16).padStart(digits, '0');
}
