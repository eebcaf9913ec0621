/**
 * Asks a schema what it makes of a value in one indexed field. A Standard Schema tells neither its types nor its
 * transforms, and validates only whole records. So the value is put into a copy of a stored record, the sample.
 */
import { maybeDecode } from '../common/codec.ts';
import type { Deadline } from '../common/deadline.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import type { CollectionDefinition } from './definition.ts';
import { fieldValues, withValue } from './fields.ts';
import { maybePartOf, terminator } from './key-parts.ts';
import type { IndexKeys } from './layout.ts';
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
  const entries = await Array.fromAsync(
    definition.store.scan({ ...deadline.rest(), ...latest, prefix: index.prefix, limit: candidatesMax }),
  );
  if (entries[0] === undefined) return undefined;
  const parts = entries[0].keyText.slice(index.prefix.length).split(terminator);
  const texts = (await recordsOfEntries(definition, entries, deadline.rest())).flatMap((record) => record?.text ?? []);
  // Each probe validates the sample, so the smallest is best.
  for (const text of texts.sort((one, other) => one.length - other.length)) {
    if ((await maybeDecode(definition.schema, text)) !== undefined) return { parts, json: maybeJson(text) };
  }
  return { parts, json: undefined };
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
  const text = JSON.stringify(withValue(sample.json, index.fields[at] as string, value));
  // A transform may throw for a value that no write would give it.
  const record = await maybeDecode(definition.schema, text).catch(() => undefined);
  return [fieldValues(record, index)[at]].flat()[0];
}
