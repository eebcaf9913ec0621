/** Finds an indexed field in a record. A name with dots is a path, unless the record has a field of exactly that name. */
import { isObject } from '../library/json.ts';

/** Undefined if the record lacks the field. A path through an array gives an array of what its elements hold there. */
export function fieldValue(record: unknown, field: string): unknown {
  return valueAt(record, stepsOf(record, field));
}

export function isNested(record: unknown, field: string): boolean {
  return stepsOf(record, field).length > 1;
}

/** Returns `target` with the field as `source` has it. If `source` lacks the field, `target` keeps its own. */
export function withFieldOf(source: unknown, target: unknown, field: string): unknown {
  return withValueAt(source, target, stepsOf(source, field));
}

function stepsOf(record: unknown, field: string): string[] {
  return isObject(record) && Object.hasOwn(record, field) ? [field] : field.split('.');
}

function valueAt(value: unknown, steps: readonly string[]): unknown {
  const [step, ...rest] = steps;
  if (step === undefined) return value;
  if (!isObject(value)) return undefined;
  if (Object.hasOwn(value, step)) return valueAt(value[step], rest);
  if (!Array.isArray(value)) return undefined;
  const found = value.flatMap((element) => valueAt(element, steps) ?? []);
  return found.length === 0 ? undefined : found;
}

function withValueAt(source: unknown, target: unknown, [step, ...rest]: readonly string[]): unknown {
  if (step === undefined || Array.isArray(source) || !isObject(target)) return source ?? target;
  if (!isObject(source) || source[step] === undefined) return target;
  return { ...target, [step]: withValueAt(source[step], target[step], rest) };
}
