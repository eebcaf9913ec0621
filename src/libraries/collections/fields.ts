/** Finds an indexed field in a record. A name with dots is a path, unless the record has a field of exactly that name. */
import { isDate } from 'node:util/types';
import { isObject } from '../common/json.ts';

/** Whether a path's next step means a position or the length of an array, and not a field of its elements. */
type NamesArray = (array: readonly unknown[], step: string, isLast: boolean) => boolean;

interface IndexedFields {
  readonly fields: readonly string[];
  readonly multiEntry: boolean;
}

/**
 * The values of an index's fields, with undefined for one that the record lacks. A path through an array gives an array
 * of what its elements hold there.
 *
 * `length` or a number refers to an array itself. Only in the one field that `multiEntry` expands does the elements'
 * field of that name come first. A field that is an array in either reading is the first choice for that.
 */
export function fieldValues(record: unknown, { fields, multiEntry }: IndexedFields): unknown[] {
  const ofArrays = valuesAt(record, fields, namesPositionOrSize);
  if (!multiEntry || !fields.some(isAmbiguous)) return ofArrays;
  const ofElements = valuesAt(record, fields, namesUnhiddenPosition);
  const expandedAt = (ofArrays.some(Array.isArray) ? ofArrays : ofElements).findIndex(Array.isArray);
  if (expandedAt === -1) return valuesAt(record, fields, cannotNameField);
  return ofArrays.with(expandedAt, ofElements[expandedAt] ?? ofArrays[expandedAt]);
}

/** Finds the path that keeps a record out of a `multiEntry` index, only because it is not read as an array's size. */
export function omittedSizeOf(record: unknown, index: IndexedFields): string | undefined {
  if (!index.multiEntry || !index.fields.some(isAmbiguous)) return undefined;
  const ofArrays = valuesAt(record, index.fields, namesPositionOrSize);
  if (!ofArrays.every(isPresent)) return undefined;
  const at = fieldValues(record, index).indexOf(undefined);
  const field = index.fields[at];
  return field?.endsWith('.length') === true ? field : undefined;
}

/** Whether a step of the path could refer both to an array and to its elements. */
export function isAmbiguous(field: string): boolean {
  return /\.(length|\d+)(\.|$)/.test(field);
}

export function isNested(record: unknown, field: string): boolean {
  return stepsOf(record, field).length > 1;
}

/**
 * Returns `target` with the field as `source` has it. If `source` lacks the field, `target` keeps its own, unless the
 * schema that has produced `source` knows the field.
 */
export function withFieldOf(source: unknown, target: unknown, field: string, isKnown: boolean): unknown {
  function copied(from: unknown, to: unknown, steps: readonly string[]): unknown {
    const [step, ...rest] = steps;
    if (step === undefined || !isObject(from) || !isObject(to)) return from;
    if (Array.isArray(from) || Array.isArray(to)) {
      return haveSameElements(from, to, step) ? from.map((each, at) => copied(each, to[at], steps)) : from;
    }
    if (!isKnown && !Object.hasOwn(from, step)) return to;
    return { ...to, [step]: copied(ownValue(from, step), ownValue(to, step), rest) };
  }
  return copied(source, target, stepsOf(isNested(source, field) ? target : source, field));
}

/** Returns a copy of the record with another value in a field. An array there gets it as its only element. */
export function withValue(record: unknown, field: string, value: unknown): unknown {
  function replaced(holder: unknown, steps: readonly string[]): unknown {
    const [step, ...rest] = steps;
    if (step === undefined) return Array.isArray(holder) ? [value] : value;
    if (Array.isArray(holder)) return holder.map((element) => replaced(element, steps));
    return { ...(isObject(holder) && holder), [step]: replaced(ownValue(holder, step), rest) };
  }
  return replaced(record, stepsOf(record, field));
}

function stepsOf(record: unknown, field: string): string[] {
  return isObject(record) && Object.hasOwn(record, field) ? [field] : field.split('.');
}

function valuesAt(record: unknown, fields: readonly string[], namesArray: NamesArray): unknown[] {
  return fields.map((field) => valueAt(record, stepsOf(record, field), namesArray));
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

/** A whole object cannot be indexed, so a last step that would select one names a field of the elements. */
function namesPositionOrSize(array: readonly unknown[], step: string, isLast: boolean): boolean {
  return Object.hasOwn(array, step) && !(isLast && hasFields(ownValue(array, step)));
}

/** A position, unless an element has a field of that name. */
function namesUnhiddenPosition(array: readonly unknown[], step: string, isLast: boolean): boolean {
  if (step === 'length' || !namesPositionOrSize(array, step, isLast)) return false;
  return !array.some((element) => hasFields(element) && ownValue(element, step) !== undefined);
}

/** In an index of track lengths, an album whose tracks have none must not be found by the number of its tracks. */
function cannotNameField(array: readonly unknown[], step: string, isLast: boolean): boolean {
  if (step !== 'length') return namesUnhiddenPosition(array, step, isLast);
  const elements = array.flat(Infinity);
  return elements.some(isPresent) && !elements.some(hasFields);
}

export function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null;
}

function hasFields(value: unknown): boolean {
  return isObject(value) && !Array.isArray(value) && !isDate(value);
}

function ownValue(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
}

/** Whether two arrays differ only in one field of their elements. They do not if a schema has sorted or filtered one. */
function haveSameElements(one: unknown, other: unknown, field: string): one is unknown[] {
  if (!Array.isArray(one) || !Array.isArray(other) || one.length !== other.length || isAmbiguous(`.${field}`))
    return false;
  const agrees = (element: unknown, at: number): boolean =>
    Object.entries(Object(element) as object).every(([name, value]) => {
      const counterpart = ownValue(other[at], name);
      return name === field || isObject(value) || counterpart === undefined || value === counterpart;
    });
  return one.length === 1 || one.every(agrees);
}
