/** A record's version is the ETag of its key. Calls return plain values, so their versions are kept beside them. */
import type { Entry } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { refusal } from '../common/errors.ts';
import { isObject } from '../common/json.ts';

export type Versioned = Pick<Entry, 'etag'>;

const entityTag = /(?:W\/)?"[^"]*"/g;
const versions = new WeakMap<object, string | Versioned>();

/** Returns `value`. The entry of a transaction's own write gets its ETag at the commit, so it is kept until then. */
export function withVersion<Value>(value: Value, source: Versioned | undefined): Value {
  if (source !== undefined && isObject(value)) versions.set(value, source.etag === '' ? source : source.etag);
  return value;
}

export function etagOf(value: unknown): string {
  const version = isObject(value) ? versions.get(value) : undefined;
  if (version === undefined) {
    throw invalidArgument(
      'Pass a value that the collection has returned, such as item.value, and not a copy. For a record that is no object, use getRaw.',
    );
  }
  const etag = typeof version === 'string' ? version : version.etag;
  if (etag !== '') return etag;
  throw invalidArgument("A transaction's last write of a record gets an ETag once the transaction has committed.");
}

/** Accepts what the header `If-Match` may hold, and null. */
export function isCondition(ifMatch: unknown): boolean {
  if (typeof ifMatch !== 'string') return ifMatch === null;
  return ifMatch.trim() === '*' || (ifMatch.includes('"') && /^[\s,]*$/.test(ifMatch.replaceAll(entityTag, '')));
}

/** Safety: `stored` is the record as the write's transaction has read it, so the commit compares the same version. */
export function checkVersion(key: string, stored: Versioned | undefined, ifMatch: string | null | undefined): void {
  if (ifMatch === undefined || (ifMatch === null && stored === undefined)) return;
  if (ifMatch !== null && stored !== undefined) {
    if (ifMatch.trim() === '*' || ifMatch.match(entityTag)?.includes(stored.etag) === true) return;
  }
  const state = stored === undefined ? 'does not exist' : ifMatch === null ? 'exists' : 'has another version';
  throw refusal('precondition_failed', `The record at ${JSON.stringify(key)} ${state}.`, { key, status: 412 });
}
