/** Checks the fields that `update` is passed or its function returns, so that none of them is silently misread or ignored. */
import { isDeepStrictEqual } from 'node:util';
import { isRecord } from '../../client/arguments/option-checker.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { isObject } from '../common/json.ts';
import type { CollectionDefinition } from './definition.ts';
import type { Schema, UpdateOptions } from './types.ts';

export type Fields = Readonly<Record<string, unknown>>;

/** No type accepts it, so a schema rejects it in exactly the fields for which it has one. */
const untypedValue = Symbol('untyped');
const pathStart = /^([^.[]+)[.[]/;

/** Returns a copy, in which undefined removes a field. */
export function givenFields(given: unknown, { undefinedFields }: UpdateOptions): Fields {
  if (!isRecord(given)) throw invalidArgument('Pass the fields to replace, or a function.');
  const unset = Object.keys(given).find((name) => given[name] === undefined);
  if (unset === undefined || undefinedFields === 'remove') return { ...given };
  if (undefinedFields === 'keep') {
    return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
  }
  throw undefinedField(unset);
}

function undefinedField(path: string): Error {
  return invalidArgument(
    `The field ${JSON.stringify(path)} is undefined, which could mean to keep it or to remove it. ` +
      "Omit it, or pass the option undefinedFields: 'keep' or undefinedFields: 'remove'.",
  );
}

export function checkFunctionOptions({ undefinedFields }: UpdateOptions): void {
  if (undefinedFields !== 'keep') return;
  throw invalidArgument(
    "undefinedFields: 'keep' does not apply to a function, which returns the whole record. " +
      'Pass the fields instead, or let the function return the old value of each field that it keeps.',
  );
}

export function withFields(old: unknown, fields: Fields, { undefinedFields }: UpdateOptions): unknown {
  if (!isRecord(old)) {
    throw invalidArgument('The record is not an object, so it has no fields to replace. Pass a function.');
  }

  /** Where the record has no value, keeping and removing are the same. An array's elements have no old counterparts. */
  function resolved(before: unknown, given: unknown, path: readonly string[]): unknown {
    if (given === undefined && before !== undefined) {
      if (undefinedFields === 'keep') return before;
      throw undefinedField(path.join('.'));
    }
    if (!isRecord(before) || !isRecord(given)) return given;
    const kept = Object.keys(before).flatMap((name) => {
      const value = Object.hasOwn(given, name) ? resolved(before[name], given[name], [...path, name]) : given[name];
      return Object.is(value, given[name]) ? [] : [[name, value] as const];
    });
    return kept.length === 0 ? given : { ...given, ...Object.fromEntries(kept) };
  }
  const replaced = undefinedFields === 'remove' ? fields : resolved(old, fields, []);
  return { ...old, ...(replaced as Fields) };
}

/** Refuses a path among the fields that the function of an update has added. `readText` is the JSON that it was given. */
export async function checkResult({ schema }: CollectionDefinition, result: unknown, readText: string): Promise<void> {
  if (!isRecord(result)) return;
  const names = Object.keys(result).filter((name) => result[name] !== undefined && pathStart.test(name));
  if (names.length === 0) return;
  const old = Object(JSON.parse(readText)) as Fields;
  for (const name of names) if (!Object.hasOwn(old, name)) await refusePath(schema, result, name);
}

/**
 * Refuses a path, and an update of which the schema strips every field. Beside a known field, an unknown one is
 * stripped as in any other write, because applications rely on their schema to filter a request.
 */
export async function checkFields(
  { name: collection, schema }: CollectionDefinition,
  fields: Fields,
  versions: { readonly old: unknown; readonly value: unknown },
): Promise<void> {
  const old = versions.old as Fields;
  const names = Object.keys(fields);
  const added = names.filter((name) => fields[name] !== undefined && !Object.hasOwn(old, name));
  for (const name of added) await refusePath(schema, old, name);
  if (added.length === 0 || added.length < names.length || !isDeepStrictEqual(old, versions.value)) return;
  const output = await maybeOutputOf(schema, { ...old, ...fields });
  if (output === undefined || added.some((name) => Object.hasOwn(output, name))) return;
  throw invalidArgument(
    `The schema of ${collection} has no field ${JSON.stringify(added[0])}, so the update would change nothing. ` +
      'Correct the name, or add the field to the schema.',
  );
}

async function refusePath(schema: Schema, record: Fields, name: string): Promise<void> {
  if (!(await isPath(schema, record, name))) return;
  throw invalidArgument(
    `${JSON.stringify(name)} is a path, but update takes no paths. To change a nested field, pass a function that ` +
      'copies its object, as in update(id, (old) => ({ ...old, address: { ...old.address, city } })).',
  );
}

/** A name with a dot may also be that of a field, such as a host name in a map. */
async function isPath(schema: Schema, old: Fields, name: string): Promise<boolean> {
  const [, head] = pathStart.exec(name) ?? [];
  if (head === undefined) return false;
  const output = await maybeOutputOf(schema, { ...old, [name]: untypedValue });
  if (output === undefined) return false;
  if (!Object.hasOwn(output, name) || isObject(old[head])) return true;
  return (await maybeOutputOf(schema, { ...old, [head]: untypedValue })) === undefined;
}

/** Undefined if the schema rejects the input, or one of its transforms throws. */
async function maybeOutputOf(schema: Schema, input: Fields): Promise<object | undefined> {
  try {
    const result = await schema['~standard'].validate(input);
    return result.issues === undefined && isObject(result.value) ? result.value : undefined;
  } catch {
    return undefined;
  }
}
