/**
 * Converts between a schema's values and plain JSON. A Standard Schema only goes from input to output. The output is
 * stored, so that defaults are fixed and unknown fields are gone, and a read runs the schema again. That is correct
 * only if the schema accepts its own output as JSON and leaves it unchanged, so every write checks it.
 */
import { isDate } from 'node:util/types';
import { errorMessage } from '../../base/errors.ts';
import { FlotillaError, type FlotillaErrorDetails } from '../flotilla-error.ts';
import type { Schema, SchemaResult } from './types.ts';

type Issues = NonNullable<FlotillaError['issues']>;
type Path = readonly PropertyKey[];

/** What `Date.prototype.toJSON` writes for the years 0 to 9999, in which the texts sort as the dates do. */
export const isoDate = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;
const issuesShownMax = 5;
const lossy =
  'It would not read back from JSON as it was written. Store only JSON values and dates that a schema declares, ' +
  'and use only transforms that accept their own output and leave it unchanged.';

/** Fails with `invalid_value`. */
export async function encode<Value>(schema: Schema<unknown, Value>, key: string, input: unknown) {
  const validated = schema['~standard'].validate(input);
  // Nothing is awaited before the copy below, so a caller may change its object as soon as the call has returned.
  const result = 'then' in validated ? await validated : validated;
  if (result.issues !== undefined) throw invalid('invalid_value', key, issuesOf(result));
  let text: string, given: unknown;
  try {
    [text, given] = [JSON.stringify(result.value), structuredClone(result.value)];
  } catch (error) {
    throw invalid('invalid_value', key, [{ path: [], message: `It is not JSON: ${errorMessage(error)}` }]);
  }
  const stored = await parse(schema, text);
  const path = stored.issues === undefined ? firstDifference(given, stored.value, []) : issuesOf(stored)[0]?.path;
  if (stored.issues === undefined && path === undefined) return { value: stored.value, text };
  throw invalid('invalid_value', key, [{ path: path ?? [], message: lossy }]);
}

/** Fails with `invalid_record`. */
export async function decode<Value>(schema: Schema<unknown, Value>, key: string, text: string): Promise<Value> {
  const result = await parse(schema, text);
  if (result.issues === undefined) return result.value;
  throw invalid('invalid_record', key, issuesOf(result));
}

/** Undefined if the text does not fit the schema. */
export async function maybeDecode<Value>(schema: Schema<unknown, Value>, text: string): Promise<Value | undefined> {
  const result = await parse(schema, text);
  return result.issues === undefined ? result.value : undefined;
}

export function invalid(code: 'invalid_value' | 'invalid_record', key: string, issues: Issues): FlotillaError {
  const subject = `The value ${code === 'invalid_value' ? 'for' : 'stored at'} ${JSON.stringify(key)}`;
  const shown = issues.map(({ path, message }) =>
    path.length === 0 ? message : `Field ${path.join('.')}: ${message}`,
  );
  return refusal(code, `${subject} is invalid. ${shown.slice(0, issuesShownMax).join('; ')}`, { key, issues });
}

export function refusal(code: FlotillaError['code'], detail: string, more?: Partial<FlotillaErrorDetails>) {
  return new FlotillaError({ code, detail, outcome: 'not_applied', retryable: false, ...more });
}

export function hasCode(error: unknown, code: FlotillaError['code']): boolean {
  return error instanceof FlotillaError && error.code === code;
}

export function maybeJson(text: string | undefined): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function isObject(value: unknown): value is Record<PropertyKey, unknown> {
  return typeof value === 'object' && value !== null;
}

/**
 * JSON has no dates, and a schema does not say where it expects one. So wherever it rejects a timestamp, it gets a
 * `Date` in the next round. Each round converts at least one text, so the loop ends.
 */
async function parse<Value>(schema: Schema<unknown, Value>, text: string): Promise<SchemaResult<Value>> {
  const root = { json: maybeJson(text) };
  if (root.json === undefined) return { issues: [{ message: 'It is not JSON.' }] };
  for (;;) {
    const result = await schema['~standard'].validate(root.json);
    if (issuesOf(result).filter(({ path }) => maybeReviveDates(root, ['json', ...path])).length === 0) return result;
  }
}

/** Converts the timestamps at the path and below it, because a union reports its issues at its own path. */
function maybeReviveDates(holder: unknown, [name, ...rest]: Path): boolean {
  if (!isObject(holder) || (name !== undefined && !Object.hasOwn(holder, name))) return false;
  if (name === undefined) return Object.keys(holder).filter((each) => maybeReviveDates(holder, [each])).length > 0;
  const field = holder[name];
  if (typeof field !== 'string' || !isoDate.test(field)) return maybeReviveDates(field, rest);
  holder[name] = new Date(field);
  return true;
}

/** A property that is undefined equals a missing one. Objects other than arrays, dates and plain ones always differ. */
function firstDifference(one: unknown, other: unknown, path: Path): Path | undefined {
  if (!isObject(one) || !isObject(other)) return one === other ? undefined : path;
  if (isDate(one) && isDate(other)) return one.getTime() === other.getTime() ? undefined : path;
  const kinds = [one, other].map((each) => Object.prototype.toString.call(each).slice('[object '.length, -1));
  if (kinds[0] !== kinds[1] || (kinds[0] !== 'Object' && kinds[0] !== 'Array')) return path;
  for (const name of new Set([...Object.keys(one), ...Object.keys(other)])) {
    const found = firstDifference(one[name], other[name], [...path, kinds[0] === 'Array' ? Number(name) : name]);
    if (found !== undefined) return found;
  }
  return undefined;
}

function issuesOf({ issues = [] }: SchemaResult<unknown>): Issues {
  const nameOf = (step: PropertyKey | { readonly key: PropertyKey }) => (typeof step === 'object' ? step.key : step);
  return issues.map(({ path = [], message }) => ({ path: Array.from(path, nameOf), message }));
}
