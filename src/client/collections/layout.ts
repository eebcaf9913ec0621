/**
 * The keys of a collection: a stored format, which `docs/guides/collections.md` describes. An index entry is a function
 * of the record's stored JSON, so it can be found and deleted even if the record no longer fits the schema.
 */
import { invalidArgument } from '../flotilla-error.ts';
import { checkedId } from '../library/arguments.ts';
import type { Issues } from '../library/errors.ts';
import { isObject } from '../library/json.ts';
import { afterTerminator, escape, maybePartOf, terminator, typeOfPart, unescape } from './key-parts.ts';
import type { IndexDefinition } from './types.ts';

export type Query = { readonly [Name in 'equals' | 'gt' | 'gte' | 'lt' | 'lte' | 'startsWith']?: unknown };
export type KeyRange = Readonly<{ prefix: string; start?: string; end?: string }>;

export interface RecordKeys {
  readonly prefix: string;
  readonly keyOf: (id: string) => string;
  readonly idOf: (key: string) => string;
  readonly rangeOf: (query: Query) => KeyRange;
}

export interface IndexKeys {
  readonly name: string;
  readonly fields: readonly string[];
  readonly unique: boolean;
  readonly prefix: string;
  /** Holds the progress of the index's build. */
  readonly buildKey: string;
  readonly valuesOf: (json: unknown) => unknown[];
  /** The key of a record's entry. Undefined if the record lacks a field, or has a value that cannot be indexed. */
  readonly entryOf: (id: string, json: unknown) => string | undefined;
  /** Objects to a record that has all the fields, but would be missing from the index. */
  readonly issuesOf: (id: string, value: unknown) => Issues;
  readonly rangeOf: (query: Query) => KeyRange;
}

/** Leaves a quarter of the default key size limit to namespaces. */
const entryBytesMax = 768;
const indexable = 'well-formed strings, finite numbers, booleans and dates of the years 0 to 9999';

export function recordKeys(collection: string): RecordKeys {
  const prefix = `${collection}/records/`;
  const boundOf = (id: unknown): string => (id === '' ? '' : escape(checkedId(id)));
  return {
    prefix,
    keyOf: (id) => prefix + escape(checkedId(id)),
    idOf: (key) => unescape(key.slice(prefix.length)),
    rangeOf: (query) => boundedRange(prefix, query, boundOf),
  };
}

/** The keys name an index by its definition, so a changed definition is another index and cannot mix with the old. */
export function indexKeys(collection: string, name: string, { fields, unique = false }: IndexDefinition): IndexKeys {
  const kind = unique ? 'unique' : 'index';
  const path = `${kind}/${fields.map(encodeURIComponent).join(',')}`;
  const prefix = `${collection}/${path}/`;

  function valuesOf(json: unknown): unknown[] {
    return fields.map((field) => (isObject(json) && Object.hasOwn(json, field) ? json[field] : null));
  }

  function entryOf(id: string, json: unknown): string | undefined {
    const parts = valuesOf(json).map(maybePartOf);
    if (parts.includes(undefined)) return undefined;
    const key = prefix + parts.join(terminator) + terminator + (unique ? '' : escape(id));
    return Buffer.byteLength(key) > entryBytesMax ? undefined : key;
  }

  function issuesOf(id: string, value: unknown): Issues {
    const lacksField = valuesOf(value).some((each) => each === undefined || each === null);
    if (lacksField || entryOf(id, value) !== undefined) return [];
    const message = `The index "${name}" takes ${indexable}, in a key of up to ${entryBytesMax} bytes.`;
    return [{ path: [fields.join(',')], message }];
  }

  function partOf(value: unknown): string {
    const part = maybePartOf(value);
    if (part === undefined) throw invalidArgument(`Look up the index "${name}" by ${indexable}.`);
    return part;
  }

  function rangeOf(query: Query): KeyRange {
    // An `equals` that is undefined is refused, because ignoring it would select the records of every value.
    const equal = 'equals' in query ? [query.equals].flat().map(partOf) : [];
    const bound = firstBound(query);
    const valueCount = equal.length + (bound === undefined ? 0 : 1);
    if (valueCount > fields.length) {
      throw invalidArgument(`The lookup has more values than the index "${name}" has fields.`);
    }
    const head = prefix + equal.map((part) => part + terminator).join('');
    // No entry has such a long value, or starts with the terminator.
    if (Buffer.byteLength(head) > entryBytesMax) return { prefix: prefix + terminator };
    // An open range ends where the type of its bound does.
    const type = bound === undefined ? '' : typeOfPart(partOf(bound));
    return boundedRange(head, query, partOf, type);
  }

  const buildKey = `${collection}/builds/${path}`;
  return { name, fields, unique, prefix, buildKey, valuesOf, entryOf, issuesOf, rangeOf };
}

function firstBound({ gt, gte, lt, lte, startsWith }: Query): unknown {
  return [gt, gte, lt, lte, startsWith].find((bound) => bound !== undefined);
}

function boundedRange(head: string, query: Query, partOf: (value: unknown) => string, type = ''): KeyRange {
  const { gt, gte, lt, lte, startsWith } = query;
  if ((gt !== undefined && gte !== undefined) || (lt !== undefined && lte !== undefined)) {
    throw invalidArgument('Pass at most one of gt and gte, and one of lt and lte.');
  }
  return {
    prefix: head + (startsWith === undefined ? type : partOf(startsWith)),
    ...(gte !== undefined && { start: head + partOf(gte) }),
    ...(gt !== undefined && { start: head + partOf(gt) + afterTerminator }),
    ...(lt !== undefined && { end: head + partOf(lt) }),
    ...(lte !== undefined && { end: head + partOf(lte) + afterTerminator }),
  };
}
