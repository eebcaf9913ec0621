/** Writes an application's value as JSON, and refuses the parts that `JSON.stringify` would drop or change silently. */
import {
  isBoxedPrimitive,
  isDate,
  isMap,
  isNativeError,
  isNumberObject,
  isPromise,
  isSet,
  isUint8Array,
} from 'node:util/types';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';

/** A part of a value that JSON cannot hold. */
interface Loss {
  readonly type: string;
  readonly remedy: string;
}

/** Deeper values, which include cycles, take the slow path. */
const plainDepthMax = 64;

/**
 * Returns the text of `JSON.stringify`. Throws a FlotillaError (`invalid_argument`) if there is none, or if it lacks a
 * part of the value. The path of that part begins with `rootName`.
 */
export function jsonText(value: unknown, rootName = 'value'): string {
  // A promise would be stored as `{}`, and is always a missing `await`.
  if (isPromise(value)) throw invalidArgument('The value is a promise. Await it first.');
  let text: unknown;
  try {
    // A replacer makes `JSON.stringify` several times slower, so ordinary values are recognized first.
    text = isPlain(value, 0) ? JSON.stringify(value) : checkedText(value, rootName);
  } catch (error) {
    if (error instanceof FlotillaError) throw error;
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
  if (Object.getPrototypeOf(value) !== Object.prototype && isLossy(value)) return false;
  for (const name in value) {
    const field = (value as Record<string, unknown>)[name];
    if (field !== undefined && !isPlain(field, depth + 1)) return false;
  }
  return true;
}

/** Whether an object, other than an array, has content outside its enumerable properties, or loses its type. */
export function isLossy(value: object): boolean {
  if (isMap(value) || isSet(value) || isNativeError(value) || ArrayBuffer.isView(value)) return true;
  if (isBoxedPrimitive(value)) return isNumberObject(value) && !Number.isFinite(Number(value));
  // An instance that is written as `{}`, such as a RegExp or one with only private fields.
  return Object.keys(value).length === 0 && inheritsMembers(value);
}

/** False for a plain object, also of another realm as in Jest, and for an instance of a class that has only fields. */
function inheritsMembers(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false;
  return Reflect.ownKeys(prototype).some((name) => name !== 'constructor') || inheritsMembers(prototype);
}

function checkedText(value: unknown, rootName: string): string | undefined {
  /** The path of each object that is being written. */
  const paths = new Map<unknown, string>();
  return JSON.stringify(value, function (this: Record<string, unknown>, name: string, field: unknown) {
    const loss = lossOf(this, name, field);
    if (loss === undefined && typeof field !== 'object') return field;
    const parent = paths.get(this);
    const path = parent === undefined ? rootName : parent + accessor(this, name);
    if (loss !== undefined) throw invalidArgument(`${path} (${loss.type}) cannot be written as JSON. ${loss.remedy}`);
    paths.set(field, path);
    return field;
  });
}

/** `field` is `holder[name]` after its `toJSON`. */
function lossOf(holder: Readonly<Record<string, unknown>>, name: string, field: unknown): Loss | undefined {
  if (typeof field === 'function' || typeof field === 'symbol') return { type: typeof field, remedy: 'Omit it.' };
  if (typeof field === 'bigint') return { type: 'bigint', remedy: 'Convert it to a string.' };
  if (typeof field === 'number' || isNumberObject(field)) {
    return Number.isFinite(Number(field)) ? undefined : { type: String(field), remedy: 'Use a finite number or null.' };
  }
  // An omitted property reads back as undefined, but an item of an array becomes null.
  if (field === undefined) return Array.isArray(holder) ? { type: 'undefined', remedy: 'Use null.' } : undefined;
  if (field === null) {
    return isDate(holder[name]) ? { type: 'Invalid Date', remedy: 'Use a valid date or null.' } : undefined;
  }
  if (typeof field !== 'object' || Array.isArray(field)) return undefined;
  const isBuffer = 'type' in field && field.type === 'Buffer' && isUint8Array(holder[name]);
  if (isBuffer) return { type: 'Buffer', remedy: "Convert it to a string, as in buffer.toString('base64')." };
  return isLossy(field) ? { type: typeNameOf(field), remedy: remedyFor(field) } : undefined;
}

function typeNameOf(value: object): string {
  const { constructor, [Symbol.toStringTag]: tag } = value as { [Symbol.toStringTag]?: string };
  return tag ?? ((constructor as { readonly name: string } | undefined)?.name || 'object');
}

function remedyFor(value: object): string {
  if (isSet(value)) return 'Convert it to an array, as in [...set].';
  if (isMap(value)) return 'Convert it, as in Object.fromEntries(map) or [...map].';
  if (isPromise(value)) return 'Await it first.';
  if (isNativeError(value)) return 'Store the fields that you need, as in { message: error.message }.';
  return 'Convert it to an array, a plain object or a string, or give its class a toJSON method.';
}

function accessor(holder: object, name: string): string {
  if (Array.isArray(holder)) return `[${name}]`;
  return /^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
}
