/** Finds an indexed field in a record. A name with dots is a path, unless the record has a field of exactly that name. */
import { isDate } from 'node:util/types';
import { isObject } from '../library/json.ts';

/** Whether a path's next step means a position or the length of an array, and not a field of its elements. */
type NamesArray = (array: readonly unknown[], step: string, isLast: boolean) => boolean;

interface IndexKind {
  readonly multiEntry: boolean;
}

/** Undefined if the record lacks the field. A path through an array gives an array of what its elements hold there. */
export function fieldValue(record: unknown, field: string, { multiEntry }: IndexKind): unknown {
  return valueAt(record, stepsOf(record, field), multiEntry ? namesPosition : namesPositionOrLength);
}

/** The value that version 0.4 indexed. It let an array's own properties hide the fields of its elements. */
export function formerFieldValue(record: unknown, field: string): unknown {
  return valueAt(record, stepsOf(record, field), Object.hasOwn);
}

/** Whether the two functions above may disagree about a path. */
export function isAmbiguous(field: string): boolean {
  return /\.(length|\d+)(\.|$)/.test(field);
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

function valueAt(value: unknown, steps: readonly string[], namesArray: NamesArray): unknown {
  const [step, ...rest] = steps;
  if (step === undefined) return value;
  if (!Array.isArray(value) || namesArray(value, step, rest.length === 0)) {
    return valueAt(ownValue(value, step), rest, namesArray);
  }
  const found = value.flatMap((element) => valueAt(element, steps, namesArray) ?? []);
  return found.length === 0 ? undefined : found;
}

/** Released programs may index `tags.0` or `tags.length`. That goes on working wherever it hides no field. */
function namesPositionOrLength(array: readonly unknown[], step: string, isLast: boolean): boolean {
  if (!Object.hasOwn(array, step)) return false;
  // A whole object cannot be indexed, so the step is a field that these elements lack.
  if (isLast && hasFields(ownValue(array, step))) return false;
  return !array.some((element) => hasFields(element) && ownValue(element, step) !== undefined);
}

/** In an index of elements, an array whose elements lack a `length` must not be found by their number. */
function namesPosition(array: readonly unknown[], step: string, isLast: boolean): boolean {
  return step !== 'length' && namesPositionOrLength(array, step, isLast);
}

function hasFields(value: unknown): boolean {
  return isObject(value) && !Array.isArray(value) && !isDate(value);
}

function ownValue(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
}

function withValueAt(source: unknown, target: unknown, [step, ...rest]: readonly string[]): unknown {
  if (step === undefined || Array.isArray(source) || !isObject(target)) return source ?? target;
  const value = ownValue(source, step);
  return value === undefined ? target : { ...target, [step]: withValueAt(value, ownValue(target, step), rest) };
}
