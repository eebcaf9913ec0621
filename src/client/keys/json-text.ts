/**
 * Writes an application's value as JSON, and warns about the parts that `JSON.stringify` drops or changes silently. It
 * cannot refuse them, because programs that store such values must keep running.
 */
import { isBoxedPrimitive, isDate, isMap, isNativeError, isPromise, isSet, isUint8Array } from 'node:util/types';
import { invalidArgument } from '../flotilla-error.ts';

/** Deeper values, which include cycles, take the slow path. */
const plainDepthMax = 64;
const lossesPerWarningMax = 10;
/** Field names can be data, so a process stops warning after this many fields. */
const warnedFieldsMax = 100;

const warnedFields = new Set<string>();

/** Returns the text of `JSON.stringify`. Throws a FlotillaError (`invalid_argument`) if there is none. */
export function jsonText(value: unknown): string {
  // A promise would be stored as `{}`, and is always a missing `await`.
  if (isPromise(value)) throw invalidArgument('The value is a promise. Await it first.');
  let text: unknown;
  try {
    // A replacer makes `JSON.stringify` several times slower, so ordinary values are recognized first.
    text = isPlain(value, 0) || warnedFields.size >= warnedFieldsMax ? JSON.stringify(value) : textWithWarning(value);
  } catch (error) {
    throw invalidArgument(`The value cannot be written as JSON: ${String(error)}`);
  }
  if (typeof text === 'string') return text;
  throw invalidArgument(`A value of type ${typeof value} cannot be written as JSON. Pass null, or delete the key.`);
}

/** True only if the value certainly loses nothing. It calls no `toJSON`. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean';
  if (value === null) return true;
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (toJSON !== undefined) return toJSON === Date.prototype.toJSON && isDate(value) && !Number.isNaN(value.getTime());
  if (depth === plainDepthMax) return false;
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlain(item, depth + 1)) return false;
    return true;
  }
  if (value.constructor !== Object && isLossy(value)) return false;
  for (const name in value) {
    const field = (value as Record<string, unknown>)[name];
    if (field !== undefined && !isPlain(field, depth + 1)) return false;
  }
  return true;
}

/** Whether an object, other than an array, has content outside its enumerable properties, or loses its type. */
function isLossy(value: object): boolean {
  if (isMap(value) || isSet(value) || isNativeError(value) || ArrayBuffer.isView(value)) return true;
  // This also recognizes the plain objects of another realm, as in Jest.
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null || Object.getPrototypeOf(prototype) === null || isBoxedPrimitive(value)) return false;
  // An instance that is written as `{}`, such as a RegExp or one with only private fields.
  return Object.keys(value).length === 0;
}

function textWithWarning(value: unknown): string | undefined {
  /** The path of each object that is being written. */
  const paths = new Map<unknown, string>();
  /** The descriptions by field. Paths that differ only in numbers count as one field. */
  const losses = new Map<string, string>();
  const text = JSON.stringify(value, function (this: Record<string, unknown>, name: string, field: unknown) {
    const lost = lostType(this, name, field);
    if (lost === undefined && typeof field !== 'object') return field;
    const parent = paths.get(this);
    const path = parent === undefined ? 'value' : parent + accessor(this, name);
    if (typeof field === 'object') paths.set(field, path);
    if (lost === undefined || losses.size === lossesPerWarningMax) return field;
    const id = `${path.replaceAll(/\d+/g, '0')} ${lost}`;
    if (!warnedFields.has(id) && !losses.has(id)) losses.set(id, `${path} (${lost})`);
    return field;
  }) as string | undefined;
  if (text === undefined || losses.size === 0) return text;
  for (const id of losses.keys()) warnedFields.add(id);
  process.emitWarning(
    `These parts of a value will not read back from JSON as they were: ${[...losses.values()].join(', ')}. ` +
      'Convert them to arrays, plain objects, strings or finite numbers.',
    { type: 'FlotillaWarning', code: 'FLOTILLA_JSON_DATA_LOSS' },
  );
  return text;
}

/** Names what is lost, if anything. `field` is `holder[name]` after its `toJSON`. */
function lostType(holder: Readonly<Record<string, unknown>>, name: string, field: unknown): string | undefined {
  if (typeof field === 'function' || typeof field === 'symbol') return typeof field;
  if (typeof field === 'number') return Number.isFinite(field) ? undefined : String(field);
  // An omitted property reads back as undefined, but an item of an array becomes null.
  if (field === undefined) return Array.isArray(holder) ? 'undefined' : undefined;
  if (field === null) return isDate(holder[name]) ? 'Invalid Date' : undefined;
  if (typeof field !== 'object' || Array.isArray(field)) return undefined;
  if ('type' in field && field.type === 'Buffer' && isUint8Array(holder[name])) return 'Buffer';
  return isLossy(field) ? (field.constructor as { readonly name: string } | undefined)?.name || 'object' : undefined;
}

function accessor(holder: object, name: string): string {
  if (Array.isArray(holder)) return `[${name}]`;
  return /^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
}
