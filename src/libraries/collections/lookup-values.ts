/**
 * Converts the values of a lookup to the form in which the index holds them, or refuses them. Otherwise the text "18"
 * would match nothing in an index of numbers, and "Ada" nothing in a field that the schema turns to lower case.
 */
import { isDate } from 'node:util/types';
import { parseIsoTime } from '../../base/iso-time.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import type { Deadline } from '../common/deadline.ts';
import { isoDate } from '../common/parse.ts';
import { latest } from '../common/latest.ts';
import type { CollectionDefinition } from './definition.ts';
import { isUntyped, maybeStoredValue, sampleOf, type FieldProbe } from './field-probe.ts';
import { maybePartOf, typeOfPart } from './key-parts.ts';
import type { IndexKeys, Query } from './layout.ts';

interface LookupField extends FieldProbe {
  /** The converted values of the fields before this one. */
  readonly earlier: readonly unknown[];
  readonly deadline: Deadline;
}

type BoundName = (typeof boundNames)[number];

const boundNames = ['gt', 'gte', 'lt', 'lte', 'startsWith'] as const;

/** `index.select` must have accepted the query. */
export async function convertedQuery(
  definition: CollectionDefinition,
  index: IndexKeys,
  query: Query,
  deadline: Deadline,
): Promise<Query> {
  const equal = 'equals' in query ? [query.equals].flat() : [];
  const bounds = boundNames.filter((name) => query[name] !== undefined);
  const sample = equal.length + bounds.length === 0 ? undefined : await sampleOf(definition, index, deadline);
  if (sample === undefined) return query;

  const earlier: unknown[] = [];
  const nextField = (): LookupField => ({ definition, index, sample, at: earlier.length, earlier, deadline });
  for (const value of equal) earlier.push(await convertedValue(nextField(), 'equals', value));
  const converted: Record<string, unknown> = equal.length === 0 ? {} : { equals: earlier };
  for (const name of bounds) converted[name] = await convertedValue(nextField(), name, query[name]);
  if (new Set(bounds.map((name) => typeOf(converted[name]))).size <= 1) return converted;
  throw invalidArgument(`The bounds of a lookup in the index "${index.name}" must be of one type.`);
}

async function convertedValue(field: LookupField, role: 'equals' | BoundName, value: unknown): Promise<unknown> {
  const held = kindOf(field.sample.parts[field.at] ?? '');
  const given = isDate(value) ? 'dates' : kindOf(maybePartOf(value) ?? '');
  // Dates are stored as text, so a date can be compared with strings, and a string can be the start of dates.
  const isComparable = given === held || (held === 'strings' && given === 'dates');
  if (isComparable) return role === 'equals' && given === 'strings' ? transformedText(field, value) : value;
  const isTextForDates = held === 'dates' && given === 'strings';
  if (isTextForDates && role === 'startsWith') return value;

  const stored = await maybeStoredValue(field, value);
  if (maybePartOf(stored) === maybePartOf(value)) {
    // The field has several types. Without a type at all, a range that can match nothing is taken for a mistake.
    if (role === 'equals' || !(await isUntyped(field))) return value;
  } else if (stored !== undefined && role !== 'startsWith') {
    return stored;
  }
  const date = isTextForDates ? maybeDateOf(value as string) : undefined;
  if (date !== undefined) return date;
  if (!isTextForDates && (await hasEntry(field, prefixOf(field, field.earlier) + typeOf(value)))) return value;

  const { index, at } = field;
  const remedy =
    held === 'dates' ? 'Pass a Date, or an ISO 8601 time with a zone.' : `Convert it to a ${held.slice(0, -1)}.`;
  throw invalidArgument(
    `The index "${index.name}" holds ${held} in ${index.fields[at]}, but the lookup has ${JSON.stringify(value)}. ${remedy}`,
  );
}

/** A record that is older than the schema's transform may still hold the text as it is. */
async function transformedText(field: LookupField, text: unknown): Promise<unknown> {
  const stored = await maybeStoredValue(field, text);
  if (stored === undefined || stored === text) return text;
  return (await hasEntry(field, prefixOf(field, [...field.earlier, text]))) ? text : stored;
}

function prefixOf({ index }: LookupField, equals: readonly unknown[]): string {
  return equals.length === 0 ? index.prefix : index.rangeOf({ equals }).prefix;
}

async function hasEntry({ definition: { store }, deadline }: LookupField, prefix: string): Promise<boolean> {
  const range = { ...deadline.rest(), ...latest, prefix, limit: 1, keysOnly: true } as const;
  return (await store.outsideTransaction(() => Array.fromAsync(store.scan(range)))).length > 0;
}

/** Takes a time with its zone, or a year, month or day, which begins at midnight UTC. */
function maybeDateOf(text: string): Date | undefined {
  const [, year, month = '01', day = '01'] = /^(\d{4})(?:-(\d\d)(?:-(\d\d))?)?$/.exec(text) ?? [];
  const ms = parseIsoTime(year === undefined ? text : `${year}-${month}-${day}T00:00Z`);
  return ms === undefined ? undefined : new Date(ms);
}

function typeOf(value: unknown): string {
  return typeOfPart(maybePartOf(value) ?? '');
}

function kindOf(part: string): 'numbers' | 'booleans' | 'dates' | 'strings' {
  const type = typeOfPart(part);
  if (type === 'n:') return 'numbers';
  if (type === 'b:') return 'booleans';
  return isoDate.test(part.slice(type.length)) ? 'dates' : 'strings';
}
