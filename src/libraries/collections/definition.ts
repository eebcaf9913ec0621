/** A declared collection, and the conversion between its values and their stored JSON. */
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import type { Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { decode, encode, type Encoded } from '../common/codec.ts';
import { Deadline } from '../common/deadline.ts';
import { invalid, type Issues } from '../common/errors.ts';
import type { IndexList, ListedIndex } from './index-list.ts';
import { elementsMax, type IndexKeys, type RecordKeys } from './layout.ts';
import type { Item, ListOptions, Schema } from './types.ts';
import { withVersion, type Versioned } from './versions.ts';

export interface CollectionDefinition<Value = unknown> {
  readonly store: Store;
  readonly name: string;
  readonly schema: Schema<unknown, Value>;
  readonly records: RecordKeys;
  readonly indexes: readonly IndexKeys[];
  readonly indexList: IndexList;
  /** Writes maintain the entries of records that lack a later field of an index. See `catalog.ts`. */
  readonly keepsAbsent?: boolean;
}

export interface StoredRecord {
  readonly id: string;
  readonly text: string;
  /** The entry or event that the text is from. */
  readonly source?: Versioned | undefined;
}

/** Fails with `invalid_value` unless the input fits the schema and every index. */
export async function encodeRecord<Value>(
  definition: CollectionDefinition<Value>,
  id: string,
  input: unknown,
): Promise<Encoded<Value>> {
  const key = definition.records.keyOf(id);
  const encoded = await encode(definition.schema, key, input);
  const issues = definition.indexes.flatMap((index) => indexIssuesOf(definition, index, id, encoded.value));
  if (issues.length > 0) throw invalid('invalid_value', key, issues);
  return encoded;
}

/** Why a record cannot be in an index. */
export function indexIssuesOf(definition: CollectionDefinition, index: IndexKeys, id: string, value: unknown): Issues {
  const issues = index.issuesOf(id, value);
  if (issues.length > 0 || !index.multiEntry) return issues;
  // One transaction must be able to replace or delete all of a record's entries.
  const elements = definition.indexes.flatMap((each) => (each.multiEntry ? each.entriesOf(id, value) : []));
  if (elements.length <= elementsMax) return [];
  return [
    { path: [index.fields.join(',')], message: `All indexes together take ${elementsMax} elements of a record.` },
  ];
}

/** Fails with `invalid_record`. */
export async function decodeRecord<Value>(
  { schema, records }: CollectionDefinition<Value>,
  record: StoredRecord,
): Promise<Value> {
  if (isEventLoopTurnOver()) await waitForEventLoopTurn();
  return withVersion(await decode(schema, records.keyOf(record.id), record.text), record.source);
}

/** Undefined if the record does not fit the schema, and `onInvalid` has been told. */
export async function maybeItemOf<Value>(
  definition: CollectionDefinition<Value>,
  record: StoredRecord,
  { onInvalid }: ListOptions,
  deadline = new Deadline({}),
): Promise<Item<Value> | undefined> {
  try {
    return { id: record.id, value: await deadline.wait(decodeRecord(definition, record)) };
  } catch (error) {
    if (onInvalid === undefined || !hasCode(error, 'invalid_record')) throw error;
    await onInvalid(error, record.id);
    return undefined;
  }
}

/** The definition that a write must follow, according to the cached list. */
export function withListedIndexes<Value>(definition: CollectionDefinition<Value>): CollectionDefinition<Value> {
  const indexes = [...definition.indexes, ...unknownIndexes(definition)];
  return { ...definition, indexes, keepsAbsent: definition.indexList.hasCatalog };
}

/** The indexes in which a write that has followed the definition may lack entries, according to the cached list. */
export function missedIndexes(definition: CollectionDefinition): IndexKeys[] {
  const isUpgraded = definition.indexList.hasCatalog && definition.keepsAbsent !== true;
  const widened = isUpgraded ? definition.indexes.filter(({ fields }) => fields.length > 1) : [];
  return [...widened, ...unknownIndexes(definition)];
}

function unknownIndexes({ indexes, indexList }: CollectionDefinition): IndexKeys[] {
  const isKnown = ({ index }: ListedIndex): boolean => indexes.some(({ buildKey }) => buildKey === index.buildKey);
  return indexList.indexes.filter((stored) => !isKnown(stored)).map(({ index }) => index);
}
