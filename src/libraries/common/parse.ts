/**
 * Runs a schema on stored JSON. JSON has no dates, and a schema does not say where it expects one. So wherever it
 * rejects a timestamp, it gets a `Date` in the next round.
 */
import { isDate } from 'node:util/types';
import type { Issues } from './errors.ts';
import { isObject, maybeJson } from './json.ts';
import type { Schema, SchemaResult } from './schema.ts';

export type Path = readonly PropertyKey[];

/** A place in the JSON that holds a timestamp. */
interface TimestampSlot {
  readonly holder: Record<PropertyKey, unknown>;
  readonly name: PropertyKey;
  /** Its path without the positions in arrays, whose elements usually have one type. */
  readonly pattern: string;
}

/** What `Date.prototype.toJSON` writes for the years 0 to 9999, in which the texts sort as the dates do. */
export const isoDate = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;
/** The guesses for one union. They cover every mix of dates and texts in this many slots. */
const separateSlotsMax = 8;
const guessesMax = 2 ** separateSlotsMax;

export async function parse<Value>(schema: Schema<unknown, Value>, text: string): Promise<SchemaResult<Value>> {
  const root = { json: maybeJson(text) };
  if (root.json === undefined) return { issues: [{ message: 'It is not JSON.' }] };
  // Each round converts at least one text, so the loop ends.
  for (;;) {
    const result = await schema['~standard'].validate(root.json);
    if (result.issues === undefined) return result;
    // A union reports its issues at its own path, so the timestamps below an issue are converted too.
    const slots = issuesOf(result).flatMap(({ path }) => slotsAt(root, ['json', ...path]));
    const texts = slots.filter(({ holder, name }) => !isDate(holder[name]));
    if (texts.length === 0) return (await maybeParseMixed(schema, root, issuesOf(result))) ?? result;
    for (const slot of texts) convert(slot, 'date');
  }
}

/** A branch of a union may expect dates for some of its timestamps, and texts for others. This tries such mixes. */
async function maybeParseMixed<Value>(
  schema: Schema<unknown, Value>,
  root: { json: unknown },
  firstIssues: Issues,
): Promise<SchemaResult<Value> | undefined> {
  const guessesByPath = new Map<string, Iterator<void>>();
  let issues = firstIssues;
  // There are finitely many paths, and each has finitely many guesses, so the loop ends.
  for (;;) {
    const paths = new Map(issues.map(({ path }) => [JSON.stringify(path), path]));
    let hasGuessed = false;
    for (const [name, path] of paths) {
      const guesses = guessesByPath.getOrInsertComputed(name, () => guessesFor(slotsAt(root, ['json', ...path])));
      if (guesses.next().done !== true) hasGuessed = true;
    }
    if (!hasGuessed) return undefined;
    const result = await schema['~standard'].validate(root.json);
    if (result.issues === undefined) return result;
    issues = issuesOf(result);
  }
}

/** Each step converts the slots to another mix. Mixes with few texts come first. */
function* guessesFor(slots: readonly TimestampSlot[]): Generator<void> {
  const labels = slots.map(({ pattern }, at) => (slots.length <= separateSlotsMax ? String(at) : pattern));
  const distinct = [...new Set(labels)];
  let guesses = 0;
  for (let size = 1; size <= distinct.length; size += 1) {
    for (const texts of subsetsOf(distinct, size)) {
      if (guesses === guessesMax) return;
      guesses += 1;
      for (const [at, slot] of slots.entries()) convert(slot, texts.includes(labels[at] as string) ? 'text' : 'date');
      yield;
    }
  }
}

function* subsetsOf(items: readonly string[], size: number): Generator<string[], void, void> {
  if (size === 0) return yield [];
  for (const [at, item] of items.entries()) {
    for (const rest of subsetsOf(items.slice(at + 1), size - 1)) yield [item, ...rest];
  }
}

/** The timestamps at the path and below it, whether they have been converted or not. */
function slotsAt(holder: unknown, [name, ...rest]: Path, parentPattern = ''): TimestampSlot[] {
  if (!isObject(holder)) return [];
  if (name === undefined) return Object.keys(holder).flatMap((each) => slotsAt(holder, [each], parentPattern));
  if (!Object.hasOwn(holder, name)) return [];
  const pattern = `${parentPattern}/${Array.isArray(holder) ? '' : String(name)}`;
  const value = holder[name];
  const isTimestamp = isDate(value) || (typeof value === 'string' && isTimestampText(value));
  return isTimestamp ? [{ holder, name, pattern }] : slotsAt(value, rest, pattern);
}

/** A text such as the 31st of February would not survive the way to a `Date` and back. */
function isTimestampText(text: string): boolean {
  return isoDate.test(text) && new Date(text).toJSON() === text;
}

function convert({ holder, name }: TimestampSlot, form: 'date' | 'text'): void {
  const date = new Date(holder[name] as string | Date);
  holder[name] = form === 'date' ? date : date.toJSON();
}

export function issuesOf({ issues = [] }: SchemaResult<unknown>): Issues {
  return issues.map(({ path = [], message }) => ({ path: Array.from(path, nameOfStep), message }));
}

function nameOfStep(step: PropertyKey | { readonly key: PropertyKey }): PropertyKey {
  return typeof step === 'object' ? step.key : step;
}
