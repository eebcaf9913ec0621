/**
 * Asks a schema what it makes of a value in one indexed field. A Standard Schema tells neither its types nor its
 * transforms, and validates only whole records. So the value is put into a copy of a stored record, the sample.
 */
import type { ScanEntry } from '../../client/connect.ts';
import { maybeDecode } from '../common/codec.ts';
import type { Deadline } from '../common/deadline.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import type { Schema } from '../common/schema.ts';
import type { CollectionDefinition } from './definition.ts';
import { fieldValues, withValue } from './fields.ts';
import { absentPart, maybePartOf, terminator } from './key-parts.ts';
import { isPartial, type IndexKeys } from './layout.ts';
import { perCollection } from './per-collection.ts';
import { recordsOfEntries } from './sweep.ts';

export interface Sample {
  /** The values of an entry, as parts of its key. */
  readonly parts: readonly string[];
  /** Undefined if no record was found that fits the schema. */
  readonly json: unknown;
}

export interface FieldProbe {
  readonly definition: CollectionDefinition;
  readonly index: IndexKeys;
  readonly sample: Sample;
  /** The position of the field in the index. */
  readonly at: number;
}

/** The records of some entries may have expired, or may not fit the schema. */
const candidatesMax = 10;

/** By schema, and then by the index's prefix. */
const samplesOf = perCollection(() => new WeakMap<object, Map<string, Sample>>());

/** Undefined if the index is empty. */
export async function sampleOf(
  definition: CollectionDefinition,
  index: IndexKeys,
  deadline: Deadline,
): Promise<Sample | undefined> {
  const { store, name, schema } = definition;
  const bySchema = samplesOf(store, name);
  const samples = bySchema.getOrInsertComputed(schema, () => new Map());
  const sample =
    samples.get(index.prefix) ?? (await store.outsideTransaction(() => readSample(definition, index, deadline)));
  if (sample?.json !== undefined) samples.set(index.prefix, sample);
  return sample;
}

async function readSample(
  definition: CollectionDefinition,
  index: IndexKeys,
  deadline: Deadline,
): Promise<Sample | undefined> {
  const { store, records, schema } = definition;
  // Partial entries sort first, and show nothing about the fields that they lack.
  const lastOf = (prefix: string): Promise<ScanEntry[]> =>
    Array.fromAsync(store.scan({ ...deadline.rest(), ...latest, prefix, reverse: true, limit: candidatesMax }));
  const entries = await lastOf(index.prefix);
  // An index of 0.9 is also empty if all records lack a later field.
  const found =
    entries.length === 0 && index.fields.length > 1
      ? (await lastOf(records.prefix)).map(({ text }) => text())
      : (await recordsOfEntries(definition, entries, deadline.rest())).flatMap((record) => record?.text ?? []);
  const candidates = found.flatMap((text) => {
    const entry = index.entryOf('id', maybeJson(text));
    return entry === undefined ? [] : [{ text, entry }];
  });
  // Each probe validates the sample, so the smallest is best.
  candidates.sort(
    (one, other) =>
      Number(isPartial(one.entry)) - Number(isPartial(other.entry)) || one.text.length - other.text.length,
  );
  const partsOf = (entry: string): string[] => entry.slice(index.prefix.length).split(terminator);
  for (const { text, entry } of candidates) {
    if ((await maybeDecode(schema, text)) !== undefined) return { parts: partsOf(entry), json: maybeJson(text) };
  }
  return entries[0] && { parts: partsOf(entries[0].keyText), json: undefined };
}

/**
 * The value that a write would store in the field. Undefined if the schema rejects the value, or replaces it with one
 * that it would give any other value too, as with a fallback or a field that is computed from others.
 */
export async function maybeStoredValue(probe: FieldProbe, value: unknown): Promise<unknown> {
  const output = await maybeOutput(probe, value);
  const part = maybePartOf(output);
  if (part === undefined) return undefined;
  if (part === maybePartOf(value)) return output;
  // The other value differs in a letter and a digit, because a transform may keep only one of those.
  return maybePartOf(await maybeOutput(probe, `x1${String(value)}`)) === part ? undefined : output;
}

async function maybeOutput({ definition, index, sample, at }: FieldProbe, value: unknown): Promise<unknown> {
  if (sample.json === undefined) return undefined;
  const field = index.fields[at] as string;
  let record = await maybeDecodeWith(definition.schema, sample.json, field, value);
  // A sample that lacks the field does not show whether it is an array.
  if (index.multiEntry && sample.parts[at] === absentPart) {
    record ??= await maybeDecodeWith(definition.schema, sample.json, field, [value]);
  }
  return [fieldValues(record, index)[at]].flat()[0];
}

/** The schema's output for a record with another value in one field. Undefined if the schema rejects it. */
export function maybeDecodeWith(schema: Schema, json: unknown, field: string, value: unknown): Promise<unknown> {
  // A transform may throw for a value that no write would give it.
  return maybeDecode(schema, JSON.stringify(withValue(json, field, value))).catch(() => undefined);
}
