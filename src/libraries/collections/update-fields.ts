/** Checks the fields that `update` is passed or its function returns, so that none of them is silently misread. */
import { isRecord } from '../../client/arguments/option-checker.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { declaredField } from './declared-fields.ts';
import type { Schema, UpdateOptions } from './types.ts';

export type Fields = Readonly<Record<string, unknown>>;

const pathStart = /^([^.[]+)[.[]/;

/** Returns a copy, in which undefined removes a field. */
export function givenFields(schema: Schema, given: unknown, { undefinedFields }: UpdateOptions): Fields {
  if (!isRecord(given)) throw invalidArgument('Pass the fields to replace, or a function.');
  const path = pathsAmong(schema, given)[0];
  if (path !== undefined) throw refusedPath(path);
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
  return { ...old, ...((undefinedFields === 'keep' ? withKeptValues(old, fields) : fields) as Fields) };
}

/** Refuses a path among the fields that the function of an update has added. `readText` is the JSON that it was given. */
export function checkResult(schema: Schema, result: unknown, readText: string): void {
  const paths = isRecord(result) ? pathsAmong(schema, result) : [];
  const added = paths.find((name) => !Object.hasOwn(Object(JSON.parse(readText)) as object, name));
  if (added !== undefined) throw refusedPath(added);
}

/** Puts the old value into each nested field that is undefined. An array's elements have no old counterparts. */
function withKeptValues(before: unknown, given: unknown): unknown {
  if (given === undefined) return before;
  if (!isRecord(before) || !isRecord(given)) return given;
  const kept = Object.keys(before).flatMap((name) => {
    const value = Object.hasOwn(given, name) ? withKeptValues(before[name], given[name]) : given[name];
    return Object.is(value, given[name]) ? [] : [[name, value] as const];
  });
  return kept.length === 0 ? given : { ...given, ...Object.fromEntries(kept) };
}

/** A name with a dot may also be that of a field, such as a host name in a map. */
function pathsAmong(schema: Schema, fields: Fields): string[] {
  return Object.keys(fields).filter((name) => {
    const [, head] = pathStart.exec(name) ?? [];
    if (head === undefined || fields[name] === undefined) return false;
    return declaredField(schema, [head]).isNamed && !declaredField(schema, [name]).isNamed;
  });
}

function refusedPath(name: string): Error {
  return invalidArgument(
    `${JSON.stringify(name)} is a path, but update takes no paths. To change a nested field, pass a function that ` +
      'copies its object, as in update(id, (old) => ({ ...old, address: { ...old.address, city } })).',
  );
}
