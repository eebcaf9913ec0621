/**
 * Parses the key in a path: everything after the prefix, percent-decoded once and never normalized. Keys that a path
 * cannot carry are sent as base64url under `/v1/kv64/`.
 */
import { isUtf8 } from 'node:buffer';
import { checkKey } from '../../service/limits.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import { percentDecode } from './target.ts';

export const keyPrefix = '/v1/kv/';
export const base64KeyPrefix = '/v1/kv64/';

export interface ParsedKey {
  readonly type: 'key';
  readonly bytes: Buffer;
}

const useKv64 = 'For keys that are not UTF-8, use /v1/kv64/{base64url of the key}.';

/** `text` is the raw path after the prefix. */
export function parsePathKey(text: string, keyBytesMax: number): ParsedKey | Failure {
  if (text.includes('#')) return failure('invalid_key', 'A "#" in a key must be sent as %23.');
  const bytes = percentDecode(text);
  if (bytes === undefined) {
    return failure('invalid_key', `A "%" in a key must be sent as %25. ${useKv64}`);
  }
  if (!isUtf8(bytes)) return failure('invalid_key', `The key is not valid UTF-8 once percent-decoded. ${useKv64}`);
  return withinBounds(bytes, keyBytesMax);
}

/** Strict base64url (RFC 4648, section 5) without padding. Spare bits must be zero, so a key has one encoding. */
export function parseBase64UrlKey(text: string, keyBytesMax: number): ParsedKey | Failure {
  const bytes = Buffer.from(text, 'base64url');
  if (bytes.toString('base64url') !== text) {
    return failure('invalid_key', 'The key after /v1/kv64/ must be base64url: A-Z a-z 0-9 - _ and no padding.');
  }
  return withinBounds(bytes, keyBytesMax);
}

function withinBounds(bytes: Buffer, keyBytesMax: number): ParsedKey | Failure {
  return checkKeyBytes(bytes, keyBytesMax) ?? { type: 'key', bytes };
}

/** Applies the service's limit early, so that an invalid key is reported first and no body is read. */
export function checkKeyBytes(bytes: Uint8Array, keyBytesMax: number): Failure | undefined {
  const refusal = checkKey(bytes, keyBytesMax);
  return refusal && refusalFailure(refusal);
}

/** A key as text, or as base64 if it is not UTF-8. JSON omits the undefined field. */
export function keyInJson(bytes: Buffer): {
  readonly key: string | undefined;
  readonly keyBase64: string | undefined;
} {
  return isUtf8(bytes)
    ? { key: bytes.toString('utf8'), keyBase64: undefined }
    : { key: undefined, keyBase64: bytes.toString('base64') };
}
