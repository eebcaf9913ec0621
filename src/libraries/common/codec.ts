/**
 * Converts between a schema's values and plain JSON. A Standard Schema only goes from input to output. The output is
 * stored, so that defaults are fixed and unknown fields are gone, and a read runs the schema again. That is correct
 * only if the schema accepts its own output as JSON and leaves it unchanged, so every write checks it.
 */
import { isDate } from 'node:util/types';
import { errorMessage } from '../../base/errors.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import { isLossy } from '../../client/keys/json-text.ts';
import { invalid } from './errors.ts';
import { isObject, isThenable } from './json.ts';
import { issuesOf, parse, type Path } from './parse.ts';
import type { Schema } from './schema.ts';

/** A schema's output, and the JSON that is stored for it. */
export interface Encoded<Value> {
  readonly value: Value;
  readonly text: string;
}

const lossy =
  'It would not read back from JSON as it was written. Store only JSON values and dates that a schema declares, ' +
  'and use only transforms that accept their own output and leave it unchanged.';

/** Fails with `invalid_value`. */
export async function encode<Value>(
  schema: Schema<unknown, Value>,
  key: string,
  input: unknown,
): Promise<Encoded<Value>> {
  if (isThenable(input)) throw notAwaited(key, []);
  const validated = schema['~standard'].validate(input);
  // Nothing is awaited before the copy below, so a caller may change its object as soon as the call has returned.
  const result = 'then' in validated ? await validated : validated;
  if (result.issues !== undefined) throw invalid('invalid_value', key, issuesOf(result));
  const given = copyOf(key, result.value);
  const promise = firstPromise(input, given.value, []);
  if (promise !== undefined) throw notAwaited(key, promise);
  const opaque = firstOpaque(result.value);
  if (opaque !== undefined) throw notReadBack(key, opaque);

  const stored = await parse(schema, given.text);
  if (stored.issues !== undefined) throw notReadBack(key, issuesOf(stored)[0]?.path ?? []);
  const difference = firstDifference(given.value, stored.value, []);
  if (difference !== undefined) throw notReadBack(key, difference);
  return { value: stored.value, text: given.text };
}

/** Fails with `invalid_record`. */
export async function decode<Value>(schema: Schema<unknown, Value>, key: string, text: string): Promise<Value> {
  const result = await parse(schema, text);
  if (result.issues === undefined) return result.value;
  throw invalid('invalid_record', key, issuesOf(result));
}

/** Undefined if the text does not fit the schema. */
export async function maybeDecode<Value>(schema: Schema<unknown, Value>, text: string): Promise<Value | undefined> {
  if (isEventLoopTurnOver()) await waitForEventLoopTurn();
  const result = await parse(schema, text);
  return result.issues === undefined ? result.value : undefined;
}

function copyOf(key: string, value: unknown): Encoded<unknown> {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
    return { text, value: structuredClone(value) };
  } catch (error) {
    // A value that has a text has no cycle, so it can be searched for the object that cannot be cloned.
    const path = (text === undefined ? undefined : firstOpaque(value)) ?? [];
    throw invalid('invalid_value', key, [{ path, message: `It is not JSON: ${errorMessage(error)}` }]);
  }
}

function notReadBack(key: string, path: Path): Error {
  return invalid('invalid_value', key, [{ path, message: lossy }]);
}

function notAwaited(key: string, path: Path): Error {
  return invalid('invalid_value', key, [{ path, message: 'It is a promise. Await it first.' }]);
}

/** A schema takes a promise for an object without fields. Fields that the schema has stripped do not matter. */
function firstPromise(input: unknown, output: unknown, path: Path): Path | undefined {
  if (isThenable(input)) return path;
  if (!isObject(input) || !isObject(output)) return undefined;
  for (const name of Object.keys(output)) {
    if (!isObject(input[name])) continue;
    const found = firstPromise(input[name], output[name], [...path, name]);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** A copy of an object with only private content, such as private fields, is `{}`, so no comparison shows the loss. */
function firstOpaque(value: unknown): Path | undefined {
  if (!isObject(value) || isDate(value)) return undefined;
  const isArray = Array.isArray(value);
  const names = Object.keys(value);
  if (names.length === 0) return !isArray && isLossy(value) ? [] : undefined;
  for (const name of names) {
    const rest = firstOpaque(value[name]);
    if (rest !== undefined) return [isArray ? Number(name) : name, ...rest];
  }
  return undefined;
}

/** A property that is undefined equals a missing one. Objects other than arrays, dates and plain ones always differ. */
function firstDifference(one: unknown, other: unknown, path: Path): Path | undefined {
  if (!isObject(one) || !isObject(other)) return one === other ? undefined : path;
  if (isDate(one) && isDate(other)) return one.getTime() === other.getTime() ? undefined : path;
  const kind = kindOf(one);
  if (kind !== kindOf(other)) return path;
  if (kind !== 'Object' && kind !== 'Array') return path;
  for (const name of new Set([...Object.keys(one), ...Object.keys(other)])) {
    const step = kind === 'Array' ? Number(name) : name;
    const found = firstDifference(one[name], other[name], [...path, step]);
    if (found !== undefined) return found;
  }
  return undefined;
}

function kindOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}
