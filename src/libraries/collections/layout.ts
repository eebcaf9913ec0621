/**
 * The keys of a collection: a stored format, which `docs/reference/collections.md` describes. An index entry is a
 * function of the record's stored JSON, so it can be found and deleted even if the record no longer fits the
 * schema.
 */
import { unescape as unescapeField } from 'node:querystring';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { checkedId } from '../common/arguments.ts';
import type { Issues } from '../common/errors.ts';
import { fieldValues, isPresent } from './fields.ts';
import { absentPart, afterTerminator, escape, maybePartOf, terminator, typeOfPart, unescape } from './key-parts.ts';
import type { IndexDefinition } from './types.ts';

export type Query = { readonly [Name in 'equals' | 'gt' | 'gte' | 'lt' | 'lte' | 'startsWith']?: unknown };
export type CollectionKeyRange = Readonly<{ prefix: string; start?: string; end?: string }>;

export interface RecordKeys {
  readonly prefix: string;
  readonly keyOf: (id: string) => string;
  readonly idOf: (key: string) => string;
  /** Whether a key below the prefix is that of an id. */
  readonly isKey: (key: string) => boolean;
  readonly rangeOf: (query: Query) => CollectionKeyRange;
}

/** The entries that a lookup selects. */
export interface IndexSelection {
  readonly range: CollectionKeyRange;
  /** The field after those of `equals`, if there is one. */
  readonly nextField: string | undefined;
  /** The fields that the lookup leaves open, except the first. It also selects the records that lack them. */
  readonly openFields: readonly string[];
}

export interface IndexKeys {
  readonly name: string;
  readonly fields: readonly string[];
  readonly unique: boolean;
  readonly multiEntry: boolean;
  /** False for an index that this process knows only from the store. */
  readonly isDeclared: boolean;
  /** Identifies the index within its collection, as in `unique/email`. */
  readonly path: string;
  readonly prefix: string;
  /** Holds the progress of the index's build. */
  readonly buildKey: string;
  /** The keys of a record's entries. It has none if it lacks the first field, or has a value that cannot be indexed. */
  readonly entriesOf: (id: string, json: unknown) => string[];
  /** The first of those keys. */
  readonly entryOf: (id: string, json: unknown) => string | undefined;
  /** The values from which one of the record's entries was made. */
  readonly valuesOf: (id: string, json: unknown, entry: string) => unknown[];
  /** Objects to a record that has the first field, but would be missing from the index. */
  readonly issuesOf: (id: string, value: unknown) => Issues;
  readonly select: (query: Query) => IndexSelection;
  readonly rangeOf: (query: Query) => CollectionKeyRange;
}

/** Leaves a quarter of the default key size limit to namespaces. */
const entryBytesMax = 768;
/** Replacing a unique element reads up to three keys, and a transaction may read 1,000. */
export const elementsMax = 300;
const indexable = 'well-formed strings, finite numbers, booleans and dates of the years 0 to 9999';

export function recordKeys(collection: string): RecordKeys {
  const prefix = `${collection}/records/`;
  const boundOf = (id: unknown): string => (id === '' ? '' : escape(checkedId(id)));
  const keyOf = (id: string): string => prefix + escape(checkedId(id));
  const idOf = (key: string): string => unescape(key.slice(prefix.length));
  return {
    prefix,
    keyOf,
    idOf,
    isKey: (key) => key !== prefix && keyOf(idOf(key)) === key,
    rangeOf: (query) => boundedRange(prefix, query, boundOf),
  };
}

/** The keys name an index by its definition, so a changed definition is another index and cannot mix with the old. */
export function indexKeys(collection: string, name: string, definition: IndexDefinition): IndexKeys {
  const { fields, unique = false, multiEntry = false } = definition;
  const kind = (multiEntry ? 'multi-' : '') + (unique ? 'unique' : 'index');
  const path = `${kind}/${fields.map(encodeURIComponent).join(',')}`;
  const prefix = `${collection}/${path}/`;

  /** The values of the fields, once for each element of the first array. A second array makes them unindexable. */
  function rowsOf(json: unknown): unknown[][] {
    const values = fieldValues(json, { fields, multiEntry });
    const arrayAt = multiEntry ? values.findIndex((value) => Array.isArray(value)) : -1;
    if (arrayAt === -1) return isPresent(values[0]) ? [values] : [];
    const elements = (values[arrayAt] as unknown[]).filter(isPresent);
    const rows = (elements.length === 0 ? [undefined] : elements).map((each) => values.with(arrayAt, each));
    return rows.filter(([first]) => isPresent(first));
  }

  function maybeKeyOf(id: string, row: readonly unknown[]): string | undefined {
    const parts = row.map((value) => (isPresent(value) ? maybePartOf(value) : absentPart));
    if (parts.includes(undefined)) return undefined;
    const key = prefix + parts.join(terminator) + terminator + (unique && row.every(isPresent) ? '' : escape(id));
    return Buffer.byteLength(key) > entryBytesMax ? undefined : key;
  }

  function entriesOf(id: string, json: unknown): string[] {
    const keys = new Set(rowsOf(json).flatMap((row) => maybeKeyOf(id, row) ?? []));
    return keys.size > elementsMax ? [] : [...keys];
  }

  function issuesOf(id: string, value: unknown): Issues {
    const keys = new Set(rowsOf(value).map((row) => maybeKeyOf(id, row)));
    const issue = (takes: string): Issues => [{ path: [fields.join(',')], message: `The index "${name}" ${takes}.` }];
    if (keys.size > elementsMax) return issue(`takes up to ${elementsMax} elements of a record`);
    if (!keys.has(undefined)) return [];
    if (!multiEntry && rowsOf(value).some((row) => row.some(Array.isArray))) {
      return issue('takes no array. To index its elements, declare multiEntry: true');
    }
    const arrays = multiEntry ? ', and one array of them' : '';
    return issue(`takes ${indexable}${arrays}, in a key of up to ${entryBytesMax} bytes`);
  }

  const select = (query: Query): IndexSelection => selectEntries({ name, fields, prefix }, query);
  return {
    name,
    fields,
    unique,
    multiEntry,
    isDeclared: true,
    path,
    prefix,
    buildKey: buildsPrefix(collection) + path,
    entriesOf,
    entryOf: (id, json) => entriesOf(id, json)[0],
    valuesOf: (id, json, entry) => rowsOf(json).find((row) => maybeKeyOf(id, row) === entry) ?? [],
    issuesOf,
    select,
    rangeOf: (query) => select(query).range,
  };
}

/** Whether the entry's record lacks a later field. Such a key ends in the id, so it is never a duplicate. */
export function isPartial(entry: string): boolean {
  return entry.includes(terminator + absentPart + terminator);
}

/** The entries that the store holds for a record. Partial ones exist only in a collection with a catalog. */
export function keptEntries(entries: string[], { keepsAbsent }: { readonly keepsAbsent?: boolean }): string[] {
  return keepsAbsent === true ? entries : entries.filter((entry) => !isPartial(entry));
}

export function buildsPrefix(collection: string): string {
  return `${collection}/builds/`;
}

/** The index whose build has the given key. Undefined for a key that another program has put among those. */
export function maybeIndexOf(collection: string, buildKey: string): IndexKeys | undefined {
  const [, multi, kind, names] = /\/(multi-)?(unique|index)\/([^/]+)$/.exec(buildKey) ?? [];
  if (names === undefined) return undefined;
  const fields = names.split(',').map((field) => unescapeField(field)) as [string, ...string[]];
  const index = indexKeys(collection, fields.join(','), {
    fields,
    unique: kind === 'unique',
    multiEntry: multi !== undefined,
  });
  return index.buildKey === buildKey ? { ...index, isDeclared: false } : undefined;
}

function selectEntries(index: Pick<IndexKeys, 'name' | 'fields' | 'prefix'>, query: Query): IndexSelection {
  const { name, fields, prefix } = index;

  function partOf(value: unknown): string {
    const part = maybePartOf(value);
    if (part === undefined) throw invalidArgument(`Look up the index "${name}" by ${indexable}.`);
    return part;
  }

  // An `equals` that is undefined is refused, because ignoring it would select the records of every value.
  const equal = 'equals' in query ? [query.equals].flat().map(partOf) : [];
  if ('equals' in query && equal.length === 0) {
    throw invalidArgument(`The array in equals is empty. To list all of the index "${name}", omit equals.`);
  }
  const given = firstBound(query);
  const valueCount = equal.length + (given === undefined ? 0 : 1);
  if (valueCount > fields.length) {
    throw invalidArgument(`The lookup has more values than the index "${name}" has fields.`);
  }
  const nextField = fields[equal.length];
  const openFields = fields.slice(Math.max(1, valueCount));
  const head = prefix + equal.map((part) => part + terminator).join('');
  // No entry has such a long value, or starts with the terminator.
  if (Buffer.byteLength(head) > entryBytesMax) return { range: { prefix: prefix + terminator }, nextField, openFields };
  // An open range ends where the type of its bound does.
  const bounds = [query.gt, query.gte, query.lt, query.lte].filter((bound) => bound !== undefined);
  const types = new Set(bounds.map((bound) => typeOfPart(partOf(bound))));
  const type = types.size === 1 ? [...types].join() : '';
  return { range: boundedRange(head, query, partOf, type), nextField, openFields };
}

/** The store orders keys by their bytes, and JavaScript orders some texts differently. */
export function compareKeys(one: string, other: string): number {
  return Buffer.compare(Buffer.from(one), Buffer.from(other));
}

export function isInRange({ prefix, start, end }: CollectionKeyRange, key: string): boolean {
  if (!key.startsWith(prefix)) return false;
  if (start !== undefined && compareKeys(key, start) < 0) return false;
  return end === undefined || compareKeys(key, end) < 0;
}

function firstBound({ gt, gte, lt, lte, startsWith }: Query): unknown {
  return [gt, gte, lt, lte, startsWith].find((bound) => bound !== undefined);
}

function boundedRange(head: string, query: Query, partOf: (value: unknown) => string, type = ''): CollectionKeyRange {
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
