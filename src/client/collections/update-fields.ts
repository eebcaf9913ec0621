/** Checks the fields that are passed to `update`, so that none of them is silently misread or ignored. */
import { isDeepStrictEqual } from 'node:util';
import { isRecord } from '../arguments/option-checker.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { isObject } from '../library/json.ts';
import type { Definition } from './definition.ts';
import type { Schema, UpdateOptions } from './types.ts';

export type Fields = Readonly<Record<string, unknown>>;

/** No type accepts it, so a schema rejects it in exactly the fields for which it has one. */
const untypedValue = Symbol('untyped');

/** Returns a copy, in which undefined removes a field. */
export function givenFields(given: unknown, { undefinedFields }: UpdateOptions): Fields {
  if (!isRecord(given)) throw invalidArgument('Pass the fields to replace, or a function.');
  const unset = Object.keys(given).find((name) => given[name] === undefined);
  if (unset === undefined || undefinedFields === 'remove') return { ...given };
  if (undefinedFields === 'keep') {
    return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
  }
  throw invalidArgument(
    `The field ${JSON.stringify(unset)} is undefined, which could mean to keep it or to remove it. ` +
      "Omit it, or pass the option undefinedFields: 'keep' or undefinedFields: 'remove'.",
  );
}

export function withFields(old: unknown, fields: Fields): unknown {
  if (isRecord(old)) return { ...old, ...fields };
  throw invalidArgument('The record is not an object, so it has no fields to replace. Pass a function.');
}

/**
 * Refuses a path, and an update of which the schema strips every field. Beside a known field, an unknown one is
 * stripped as in any other write, because applications rely on their schema to filter a request.
 */
export async function checkFields(
  { name: collection, schema }: Definition,
  fields: Fields,
  versions: { readonly old: unknown; readonly value: unknown },
): Promise<void> {
  const old = versions.old as Fields;
  const names = Object.keys(fields);
  const added = names.filter((name) => fields[name] !== undefined && !Object.hasOwn(old, name));
  for (const name of added) {
    if (!(await isPath(schema, old, name))) continue;
    throw invalidArgument(
      `${JSON.stringify(name)} is a path, but update replaces only top-level fields. To change a nested one, pass a ` +
        'function, as in update(id, (old) => ({ ...old, address: { ...old.address, city } })).',
    );
  }
  if (added.length === 0 || added.length < names.length || !isDeepStrictEqual(old, versions.value)) return;
  const output = await maybeOutputOf(schema, { ...old, ...fields });
  if (output === undefined || added.some((name) => Object.hasOwn(output, name))) return;
  throw invalidArgument(
    `The schema of ${collection} has no field ${JSON.stringify(added[0])}, so the update would change nothing. ` +
      'Correct the name, or add the field to the schema.',
  );
}

/** A name with a dot may also be that of a field, such as a host name in a map. */
async function isPath(schema: Schema, old: Fields, name: string): Promise<boolean> {
  const [, head] = /^([^.[]+)[.[]/.exec(name) ?? [];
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
