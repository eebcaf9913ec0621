/** A declared collection, and the conversion between its values and their stored JSON. */
import type { FlotillaError } from '../flotilla-error.ts';
import { decode, encode, type Encoded } from '../library/codec.ts';
import { hasCode, invalid } from '../library/errors.ts';
import type { IndexKeys, RecordKeys } from './layout.ts';
import type { Item, ListOptions, Schema } from './types.ts';

export interface Definition<Value = unknown> {
  readonly name: string;
  readonly schema: Schema<unknown, Value>;
  readonly records: RecordKeys;
  readonly indexes: readonly IndexKeys[];
}

export interface StoredRecord {
  readonly id: string;
  readonly text: string;
}

/** Fails with `invalid_value` unless the input fits the schema and every index. */
export async function encodeRecord<Value>(
  { schema, records, indexes }: Definition<Value>,
  id: string,
  input: unknown,
): Promise<Encoded<Value>> {
  const key = records.keyOf(id);
  const encoded = await encode(schema, key, input);
  const issues = indexes.flatMap((index) => index.issuesOf(id, encoded.value));
  if (issues.length > 0) throw invalid('invalid_value', key, issues);
  return encoded;
}

/** Fails with `invalid_record`. */
export function decodeRecord<Value>({ schema, records }: Definition<Value>, record: StoredRecord): Promise<Value> {
  return decode(schema, records.keyOf(record.id), record.text);
}

/** Undefined if the record does not fit the schema, and `onInvalid` has been told. */
export async function maybeItemOf<Value>(
  definition: Definition<Value>,
  record: StoredRecord,
  { onInvalid }: ListOptions,
): Promise<Item<Value> | undefined> {
  try {
    return { id: record.id, value: await decodeRecord(definition, record) };
  } catch (error) {
    if (onInvalid === undefined || !hasCode(error, 'invalid_record')) throw error;
    onInvalid(error as FlotillaError, record.id);
    return undefined;
  }
}
