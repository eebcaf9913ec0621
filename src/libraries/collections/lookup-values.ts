/**
 * Converts the values of a lookup to the form in which the index holds them. Otherwise "Ada" would match nothing in a
 * field that the schema turns to lower case. A value is refused only if the schema declares another type for its field.
 */
import { isDate } from 'node:util/types';
import { parseIsoTime } from '../../base/iso-time.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import type { Deadline } from '../common/deadline.ts';
import { isoDate } from '../common/parse.ts';
import { latest } from '../common/latest.ts';
import { indexedField } from './declared-fields.ts';
import type { CollectionDefinition } from './definition.ts';
import { maybeStoredValue, sampleOf, type FieldProbe } from './field-probe.ts';
import { maybePartOf, typeOfPart } from './key-parts.ts';
import type { IndexKeys, Query } from './layout.ts';

interface LookupField extends FieldProbe {
  /** The converted values of the fields before this one. */
  readonly earlier: readonly unknown[];
  readonly deadline: Deadline;
}

type ValueRole = 'equals' | (typeof boundNames)[number];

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
  for (const [at, value] of equal.entries()) checkType({ definition, index, at }, 'equals', value);
  for (const name of bounds) checkType({ definition, index, at: equal.length }, name, query[name]);
  const sample = equal.length + bounds.length === 0 ? undefined : await sampleOf(definition, index, deadline);
  if (sample === undefined) return query;

  const earlier: unknown[] = [];
  const nextField = (): LookupField => ({ definition, index, sample, at: earlier.length, earlier, deadline });
  for (const value of equal) earlier.push(await convertedValue(nextField(), 'equals', value));
  const converted: Record<string, unknown> = equal.length === 0 ? {} : { equals: earlier };
  for (const name of bounds) converted[name] = await convertedValue(nextField(), name, query[name]);
  return converted;
}

function checkType({ definition, index, at }: Omit<FieldProbe, 'sample'>, role: ValueRole, value: unknown): void {
  const field = index.fields[at] as string;
  const { types } = indexedField(definition.schema, field);
  const given = isDate(value) ? 'date' : typeof value;
  if (types === undefined || types.some((type) => type === given || (type === 'string' && given === 'date'))) return;
  const takesDates = types.includes('date');
  if (takesDates && typeof value === 'string' && (role === 'startsWith' || maybeDateOf(value) !== undefined)) return;
  const held = types.map((type) => `${type}s`).join(' and ');
  const remedy = takesDates
    ? 'Pass a Date, or an ISO 8601 time with a zone.'
    : `Convert it to a ${types.join(' or ')}.`;
  throw invalidArgument(
    `The index "${index.name}" holds ${held} in ${field}, but the lookup has ${JSON.stringify(value)}. ${remedy}`,
  );
}

async function convertedValue(field: LookupField, role: ValueRole, value: unknown): Promise<unknown> {
  const held = kindOf(field.sample.parts[field.at] ?? '');
  const given = isDate(value) ? 'dates' : kindOf(maybePartOf(value) ?? '');
  // Dates are stored as text, so a date can be compared with strings, and a string can be the start of dates.
  const isComparable = given === held || (held === 'strings' && given === 'dates');
  if (isComparable) return role === 'equals' && given === 'strings' ? transformedText(field, value) : value;
  if (role === 'startsWith') return value;
  const stored = await maybeStoredValue(field, value);
  return stored ?? (held === 'dates' && typeof value === 'string' ? maybeDateOf(value) : undefined) ?? value;
}

/** A record that is older than the schema's transform may still hold the text as it is. */
async function transformedText(field: LookupField, text: unknown): Promise<unknown> {
  const stored = await maybeStoredValue(field, text);
  if (stored === undefined || stored === text) return text;
  return (await hasEntry(field, [...field.earlier, text])) ? text : stored;
}

async function hasEntry({ definition: { store }, index, deadline }: LookupField, equals: unknown[]): Promise<boolean> {
  const range = { ...deadline.rest(), ...latest, ...index.rangeOf({ equals }), limit: 1, keysOnly: true } as const;
  return (await store.outsideTransaction(() => Array.fromAsync(store.scan(range)))).length > 0;
}

/** Takes a time with its zone, or a year, month or day, which begins at midnight UTC. */
function maybeDateOf(text: string): Date | undefined {
  const [, year, month = '01', day = '01'] = /^(\d{4})(?:-(\d\d)(?:-(\d\d))?)?$/.exec(text) ?? [];
  const ms = parseIsoTime(year === undefined ? text : `${year}-${month}-${day}T00:00Z`);
  return ms === undefined ? undefined : new Date(ms);
}

function kindOf(part: string): 'numbers' | 'booleans' | 'dates' | 'strings' {
  const type = typeOfPart(part);
  if (type === 'n:') return 'numbers';
  if (type === 'b:') return 'booleans';
  return isoDate.test(part.slice(type.length)) ? 'dates' : 'strings';
}
