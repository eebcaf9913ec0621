/** Encodes keys, values and TTLs for a request, so that they reach the node unchanged. */
import { isUtf8 } from 'node:buffer';
import { isUint8Array } from 'node:util/types';
import { invalidArgument } from '../flotilla-error.ts';
import type { GetOptions, Key } from '../options.ts';

/** Throws a FlotillaError for an empty key, and for ill-formed text, which would be stored as a different key. */
export function keyBytes(key: Key): Buffer {
  const bytes = bytesOf(key, 'key');
  if (bytes.length === 0) throw emptyKey();
  return bytes;
}

export function emptyKey(): Error {
  return invalidArgument('The key is empty. Pass a key of at least one byte.');
}

/** A string's UTF-8, or a view of the bytes. `what` names it in the error. */
export function bytesOf(text: string | Uint8Array, what: string): Buffer {
  if (typeof text !== 'string') {
    // JavaScript callers can pass any type. Converting a number, for example, would give unintended bytes.
    if (!isUint8Array(text)) throw invalidArgument(`The ${what} must be a string or a Uint8Array.`);
    return Buffer.from(text.buffer, text.byteOffset, text.byteLength);
  }
  return Buffer.from(wellFormed(text, what));
}

/** The latest large copy. A burst that stores one buffer under many keys would otherwise hold a copy per call. */
let lastCopy: WeakRef<Buffer> | undefined;
const sharedCopyBytesMin = 16 * 1024;

/**
 * Copies an argument, because the application may reuse its buffer as soon as a call has returned its promise. Calls
 * may share the copy, so it must be neither changed nor handed to the application.
 */
export function ownBytes<Given extends string | Uint8Array>(given: Given): Given | Buffer {
  if (!isUint8Array(given)) return given;
  if (given.length < sharedCopyBytesMin) return Buffer.from(given);
  const last = lastCopy?.deref();
  if (last?.equals(given) === true) return last;
  const copy = Buffer.from(given);
  lastCopy = new WeakRef(copy);
  return copy;
}

/** Text if JSON carries it well, and otherwise the bytes, for base64. JSON would write each zero byte as six. */
export function textOrBytes(given: string | Uint8Array, what: string): string | Buffer {
  if (typeof given === 'string' && !given.includes('\0')) return wellFormed(given, what);
  const bytes = bytesOf(given, what);
  return isUtf8(bytes) && !bytes.includes(0) ? bytes.toString() : bytes;
}

function wellFormed(text: string, what: string): string {
  if (!/\p{Surrogate}/u.test(text)) return text;
  throw invalidArgument(`The ${what} contains an unpaired surrogate. Pass valid Unicode or a Uint8Array.`);
}

const needsNoEscapes = /^[\w-][\w.-]*(?:\/[\w-][\w.-]*)*$/;

/** The key's URL path: under `/v1/kv/` if a path can carry the bytes unchanged, and otherwise under `/v1/kv64/`. */
export function keyPath(bytes: Buffer): string {
  const ascii = bytes.toString('latin1');
  if (needsNoEscapes.test(ascii)) return `/v1/kv/${ascii}`;
  const text = isUtf8(bytes) ? bytes.toString() : undefined;
  // Proxies normalize empty, `.` and `..` path segments, which would change the key.
  if (text === undefined || text.split('/').some((part) => part === '' || part === '.' || part === '..')) {
    return `/v1/kv64/${bytes.toString('base64url')}`;
  }
  return `/v1/kv/${text.split('/').map(encodeURIComponent).join('/')}`;
}

/** The query string of a read, including the `?`. Empty if there are no options. */
export function readQuery({ consistency, maxStalenessMs, fallback }: GetOptions): string {
  const query = new URLSearchParams();
  if (consistency !== undefined) query.set('consistency', consistency);
  if (maxStalenessMs !== undefined) query.set('max_staleness', `${maxStalenessMs}ms`);
  if (fallback !== undefined) query.set('fallback', fallback);
  return query.size === 0 ? '' : `?${query.toString()}`;
}

/** The JSON field or query parameter for `bytes`: `<name>` if they are UTF-8, and otherwise `<name>Base64`. */
export function jsonBytes(name: string, bytes: Buffer): Record<string, string> {
  return isUtf8(bytes) ? { [name]: bytes.toString() } : { [`${name}Base64`]: bytes.toString('base64') };
}

/** Formats a TTL for the API. A number means seconds. */
export function ttlText(ttl: number | string): string {
  return typeof ttl === 'number' ? `${ttl}s` : ttl;
}
