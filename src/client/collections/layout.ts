/**
 * The keys of a collection: a stored format, which `docs/guides/collections.md` describes. An index entry is a function
 * of the record's stored JSON, so it can be found and deleted even if the record no longer fits the schema.
 */
import { isDate } from 'node:util/types';
import { invalidArgument } from '../flotilla-error.ts';
import { checkedId } from './arguments.ts';
import { isObject, isoDate } from './codec.ts';
import type { IndexDefinition } from './types.ts';

export type Query = { readonly [Name in 'equals' | 'gt' | 'gte' | 'lt' | 'lte' | 'startsWith']?: unknown };
export type KeyRange = Readonly<{ prefix: string; start?: string; end?: string }>;

/** Ends each value. It sorts before every character of an escaped text, so a text sorts before its extensions. */
const terminator = '!';
const afterTerminator = '"';
/** Leaves a quarter of the default key size limit to namespaces. */
const entryBytesMax = 768;
const indexable = 'well-formed strings, finite numbers, booleans and dates of the years 0 to 9999';

export function recordKeys(collection: string) {
  const prefix = `${collection}/records/`;
  const unescape = (code: string): string => String.fromCharCode(Number.parseInt(code.slice(1), 16));
  return {
    prefix,
    keyOf: (id: string): string => prefix + escape(checkedId(id)),
    idOf: (key: string): string => key.slice(prefix.length).replaceAll(/[%~][0-7][\dA-F]/g, unescape),
    rangeOf: (query: Query): KeyRange => rangeOf(prefix, query, (id) => (id === '' ? '' : escape(checkedId(id)))),
  };
}

export type IndexKeys = ReturnType<typeof indexKeys>;

/** The keys name an index by its definition, so a changed definition is another index and cannot mix with the old. */
export function indexKeys(collection: string, name: string, { fields, unique = false }: IndexDefinition) {
  const path = `${unique ? 'unique' : 'index'}/${fields.map(encodeURIComponent).join(',')}`;
  const prefix = `${collection}/${path}/`;
  const valuesOf = (json: unknown) => fields.map((at) => (isObject(json) && Object.hasOwn(json, at) ? json[at] : null));

  /** The key of a record's entry. Undefined if the record lacks a field, or has a value that cannot be indexed. */
  function entryOf(id: string, json: unknown): string | undefined {
    const parts = valuesOf(json).map(maybeEncode);
    const key = prefix + parts.join(terminator) + terminator + (unique ? '' : escape(id));
    return parts.includes(undefined) || Buffer.byteLength(key) > entryBytesMax ? undefined : key;
  }

  /** Objects to a record that has all the fields, but would be missing from the index. */
  function issuesOf(id: string, value: unknown) {
    if (valuesOf(value).some((each) => each === undefined || each === null) || entryOf(id, value)) return [];
    const message = `The index "${name}" takes ${indexable}, in a key of up to ${entryBytesMax} bytes.`;
    return [{ path: [fields.join(',')], message }];
  }

  function encode(value: unknown): string {
    const part = maybeEncode(value);
    if (part === undefined) throw invalidArgument(`Look up the index "${name}" by ${indexable}.`);
    return part;
  }

  /** An `equals` that is undefined is refused, because ignoring it would select the records of every value. */
  function entriesOf(query: Query): KeyRange {
    const equal = 'equals' in query ? [query.equals].flat().map(encode) : [];
    const bound = [query.gt, query.gte, query.lt, query.lte, query.startsWith].find((each) => each !== undefined);
    if (equal.length + Number(bound !== undefined) > fields.length) {
      throw invalidArgument(`The lookup has more values than the index "${name}" has fields.`);
    }
    const head = prefix + equal.map((part) => part + terminator).join('');
    // No entry has such a long value, or starts with the terminator.
    if (Buffer.byteLength(head) > entryBytesMax) return { prefix: prefix + terminator };
    // An open range ends where the type of its bound does.
    return rangeOf(head, query, encode, bound === undefined ? '' : encode(bound).slice(0, 2));
  }

  const buildKey = `${collection}/builds/${path}`;
  return { name, fields, unique, prefix, buildKey, valuesOf, entryOf, issuesOf, rangeOf: entriesOf };
}

function rangeOf(head: string, query: Query, encode: (value: unknown) => string, type = ''): KeyRange {
  const { gt, gte, lt, lte, startsWith } = query;
  if ((gt !== undefined && gte !== undefined) || (lt !== undefined && lte !== undefined)) {
    throw invalidArgument('Pass at most one of gt and gte, and one of lt and lte.');
  }
  return {
    prefix: head + (startsWith === undefined ? type : encode(startsWith)),
    ...(gte !== undefined && { start: head + encode(gte) }),
    ...(gt !== undefined && { start: head + encode(gt) + afterTerminator }),
    ...(lt !== undefined && { end: head + encode(lt) }),
    ...(lte !== undefined && { end: head + encode(lte) + afterTerminator }),
  };
}

/** Byte order is value order within each type. UTF-8 has no lone surrogates, so two such texts would share a key. */
function maybeEncode(value: unknown): string | undefined {
  if (typeof value === 'string') return /\p{Surrogate}/u.test(value) ? undefined : `s:${escape(value)}`;
  if (typeof value === 'boolean') return `b:${String(value)}`;
  if (isDate(value)) return isoDate.test(value.toJSON()) ? `s:${value.toJSON()}` : undefined;
  if (typeof value !== 'number' || !Number.isFinite(value)) return undefined;
  // Doubles sort as integers once a positive one has its sign bit set, and a negative one all its bits inverted.
  const bytes = Buffer.alloc(8);
  // This sets the sign bit, and turns -0 and 0 into the same bytes.
  bytes.writeDoubleBE(-Math.abs(value));
  return `n:${Buffer.from(value < 0 ? bytes.map((byte) => ~byte) : bytes).toString('hex')}`;
}

/**
 * Removes the terminator, and the braces that would choose a partition.
 * An escape character stands for a run that ends with it, which keeps the order.
 */
function escape(text: string): string {
  const hexOf = (character: string): string => character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0');
  return text.replaceAll(/[\0-%{-~]/g, (character) => (character <= '%' ? '%' : '~') + hexOf(character));
}
