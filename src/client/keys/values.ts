/** Values and keys as the application sees them: bytes, text or JSON. */
import { isUtf8 } from 'node:buffer';
import { isUint8Array } from 'node:util/types';
import { FlotillaError } from '../flotilla-error.ts';
import type { Content, Key } from '../options.ts';
import { bytesOf, jsonBytes } from '../calls/request-parts.ts';

/**
 * Not enumerable, or `structuredClone` would refuse an item and deep equality would count it. An inherited `toJSON`
 * would be cheaper than one on each item, but strict deep equality would notice the prototype.
 */
const hidden = { writable: true, configurable: true };
const itemJson = { ...hidden, value: toJSON };
const valueJson = { ...hidden, value: valueToJSON };

/** Pass the finished entry to `withJson`. */
export function contentOf(bytes: Buffer): Content {
  const value = Object.defineProperty(bytes, 'toJSON', valueJson);
  return { value, text: () => bytes.toString('utf8'), json: () => parseJson(bytes) as never };
}

/** Gives an entry, listed key or event its JSON form. A copy does not have it, so this is the last step. */
export function withJson<Item extends object>(item: Item): Item {
  const hasBytes = 'value' in item || ('key' in item && typeof item.key !== 'string');
  return hasBytes ? Object.defineProperty(item, 'toJSON', itemJson) : item;
}

/** Keeps the text in the JSON of a copy, such as `{ ...entry, id }`. Under any other name, it is an ordinary Buffer. */
function valueToJSON(this: Buffer, name?: string): unknown {
  return name === 'value' && isUtf8(this) ? this.toString() : (Buffer.prototype as Buffer).toJSON.call(this);
}

/** As in the HTTP API: a key or value is text if it is UTF-8, and otherwise `keyBase64` or `valueBase64`. */
function toJSON(this: object): object {
  const fields = Object.entries(this).flatMap(([name, field]: [string, unknown]) => {
    if (typeof field === 'function') return [];
    const isBytes = (name === 'key' || name === 'value') && isUint8Array(field);
    return isBytes ? Object.entries(jsonBytes(name, bytesOf(field, name))) : [[name, field] as const];
  });
  return Object.fromEntries(fields);
}

/** The value of a result, scan item or event in a JSON response. */
export function valueOf({ value, valueBase64 }: { readonly value?: string; readonly valueBase64?: string }): Content {
  return contentOf(value === undefined ? Buffer.from(valueBase64 ?? '', 'base64') : Buffer.from(value));
}

/** The key of a scan item or event in a JSON response. */
export function keyOf({ key, keyBase64 }: { readonly key?: string; readonly keyBase64?: string }): {
  readonly key: Key;
  readonly keyText: string;
} {
  if (key !== undefined) return { key, keyText: key };
  const bytes = Buffer.from(keyBase64 ?? '', 'base64');
  return { key: bytes, keyText: bytes.toString('utf8') };
}

/** Drops a byte order mark, and rejects bytes that are not UTF-8. */
const decoder = new TextDecoder('utf-8', { fatal: true });

function parseJson(bytes: Buffer): unknown {
  try {
    return JSON.parse(decoder.decode(bytes));
  } catch (cause) {
    const detail = 'The value is not valid JSON. Read it with text() or value.';
    throw new FlotillaError({ code: 'invalid_json', detail, outcome: 'not_applied', retryable: false, cause });
  }
}
