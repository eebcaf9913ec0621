import { isUtf8 } from 'node:buffer';
import { asBuffer } from '../base/bytes.ts';

const charactersMax = 200;

/** A key for an error message: quoted if it is UTF-8, and otherwise in hexadecimal. A long key is cut short. */
export function quoteKey(key: Uint8Array): string {
  const isText = isUtf8(key);
  const text = asBuffer(key).toString(isText ? 'utf8' : 'hex');
  const shown = text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text;
  return isText ? JSON.stringify(shown) : `0x${shown}`;
}
