/** Computes what an update stores: its changes, and everything else exactly as it was. */
import { isDeepStrictEqual } from 'node:util';
import { encode, maybeDecode, type Encoded } from '../common/codec.ts';
import { invalid } from '../common/errors.ts';
import { isObject, maybeJson } from '../common/json.ts';
import { decodeRecord, indexIssuesOf, type CollectionDefinition, type StoredRecord } from './definition.ts';
import { fieldValues } from './fields.ts';
import { membersOf, objectText } from './json-members.ts';
import type { IndexKeys } from './layout.ts';
import { mergeRecord } from './merge.ts';
import { withOrigins } from './origins.ts';
import { isPlainData } from './plain-data.ts';
import { checkResult, type Fields } from './update-fields.ts';

export interface OldRecord<Value> extends StoredRecord {
  readonly value: Value;
  /** The JSON of `value`, from before the update's function could modify that. */
  readonly readText: string;
}

/** Fails with `invalid_record`. */
export async function oldRecordOf<Value>(
  definition: CollectionDefinition<Value>,
  record: StoredRecord,
): Promise<OldRecord<Value>> {
  const value = await decodeRecord(definition, record);
  try {
    return { ...record, value, readText: value === undefined ? record.text : JSON.stringify(value) };
  } catch {
    // The update is then refused as any write would be, unless it removes the part that is not JSON.
    return { ...record, value, readText: record.text };
  }
}

/** The value that the application's function gets. */
export function argumentOf<Value>({ value, text, readText }: OldRecord<Value>): Value {
  return withOrigins(value, { stored: text, read: readText });
}

/** Like `encodeRecord`. `fields` are those that the application has passed, unless it has passed a function. */
export async function encodeUpdate<Value>(
  definition: CollectionDefinition<Value>,
  old: OldRecord<Value>,
  input: unknown,
  fields: Fields | undefined,
): Promise<Encoded<Value>> {
  const key = definition.records.keyOf(old.id);
  // A schema may reject the symbols of `withOrigins`, and a clone lacks them.
  const mayHaveMarks = fields === undefined && old.text !== old.readText && isPlainData(input);
  const encoded = await encode(definition.schema, key, mayHaveMarks ? structuredClone(input) : input);
  const { value, text } = encoded;
  if (fields === undefined) checkResult(definition.schema, input, old.readText);

  // A record that an index cannot take stays writable in its other fields.
  const issues = definition.indexes.flatMap((index) => {
    const found = indexIssuesOf(definition, index, old.id, value);
    return found.length > 0 && hasSameValues(index, old.readText, text) ? [] : found;
  });
  if (issues.length > 0) throw invalid('invalid_value', key, issues);
  if (old.text === old.readText) return encoded;

  const isAssigned = (name: string): boolean =>
    fields?.[name] === undefined || (isObject(value) && Object.hasOwn(value, name));
  const assigned = new Set(Object.keys(fields ?? {}).filter(isAssigned));
  const merged = mergeRecord({ stored: old.text, read: old.readText, changed: text, result: input }, assigned);
  return { value, text: await readableText(definition, encoded, merged) };
}

function hasSameValues(index: IndexKeys, one: string, other: string): boolean {
  return isDeepStrictEqual(fieldValues(maybeJson(one), index), fieldValues(maybeJson(other), index));
}

/**
 * A field that the merge has kept could undo the update, as when the schema computes a new field from an obsolete one.
 * Only such a field is written as the schema gives it.
 */
async function readableText(
  { schema }: CollectionDefinition,
  { value, text }: Encoded<unknown>,
  merged: string,
): Promise<string> {
  const readsBack = async (candidate: string): Promise<boolean> =>
    isDeepStrictEqual(await maybeDecode(schema, candidate), value);
  if (merged === text || (await readsBack(merged))) return merged;
  if (!text.startsWith('{')) return text;

  let accepted = membersOf(text);
  for (const [name, kept] of membersOf(merged)) {
    if (accepted.get(name) === kept) continue;
    const candidate = new Map(accepted).set(name, kept);
    if (await readsBack(objectText(candidate))) accepted = candidate;
  }
  return objectText(accepted);
}
