/** Converts between JSON text and bytes. */
import { isUtf8 } from 'node:buffer';
import { asBuffer } from '../../../base/bytes.ts';

/** JSON can express an unpaired surrogate, but UTF-8 cannot encode it. */
const loneSurrogate = /\p{Surrogate}/u;

export const notText = 'contains an unpaired surrogate, which UTF-8 cannot encode';

/** Returns undefined for an unpaired surrogate. Node would replace it, and two different keys would become one. */
export function utf8Bytes(text: string): Buffer | undefined {
  return loneSurrogate.test(text) ? undefined : Buffer.from(text);
}

/** The bytes as text if they are UTF-8, and otherwise as base64. */
export function asText(bytes: Uint8Array): { readonly text: string | undefined; readonly base64: string | undefined } {
  const buffer = asBuffer(bytes);
  return isUtf8(buffer)
    ? { text: buffer.toString(), base64: undefined }
    : { text: undefined, base64: buffer.toString('base64') };
}
