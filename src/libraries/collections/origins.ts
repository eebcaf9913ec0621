/**
 * Lets an update tell which stored object each part of a function's result has come from, wherever the function has moved
 * it. The parts that the schema hides can then follow their object.
 */
import { isObject } from '../common/json.ts';
import { membersOf } from './json-members.ts';

/** Two JSON texts of a record, or of one part of it. */
export interface Origin {
  readonly stored: string;
  /** The schema's output for the stored text. */
  readonly read: string;
}

const origins = new WeakMap<object, Origin>();
/**
 * Only on an array's element that has hidden parts. It is enumerable, so that `{ ...element, count }` copies it, as it
 * would copy those parts themselves. It holds a key of `origins`, so a log of the element shows none of them.
 */
const elementMark = Symbol('unknown fields');

/** Returns `value`, whose JSON is `read`. If it has hidden parts, returns a copy whose objects know their origins. */
export function withOrigins<Value>(value: Value, origin: Origin): Value {
  return hasHiddenPart(origin) ? (tracedCopy(value, origin, false) as Value) : value;
}

export function originOf(part: unknown): Origin | undefined {
  return isObject(part) ? (origins.get(part) ?? origins.get(part[elementMark] as object)) : undefined;
}

/** Whether `part` is or contains an object that has come with hidden parts. */
export function carriesHiddenPart(part: unknown, seen = new Set<object>()): boolean {
  // A field that the schema strips may hold a cycle.
  if (!isObject(part) || seen.has(part)) return false;
  seen.add(part);
  const origin = originOf(part);
  if (origin !== undefined && hasHiddenPart(origin)) return true;
  return isPlain(part) && Object.values(part).some((inner) => carriesHiddenPart(inner, seen));
}

/** A copy, because a schema may return the same default object for many records. */
function tracedCopy(value: unknown, origin: Origin, isElement: boolean): unknown {
  if (!isObject(value) || origin.stored.trimStart()[0] !== origin.read[0]) return value;
  const stored = membersOf(origin.stored);
  const read = membersOf(origin.read);
  const inner = (name: string): Origin => ({ stored: stored.get(name) ?? '', read: read.get(name) ?? '' });
  let copy: object = value;
  if (Array.isArray(value)) {
    const corresponds = stored.size === read.size;
    copy = value.map((element: unknown, at) => (corresponds ? tracedCopy(element, inner(String(at)), true) : element));
  } else if (isPlain(value)) {
    copy = Object.fromEntries(
      Object.entries(value).map(([name, field]) => [name, tracedCopy(field, inner(name), false)]),
    );
    if (isElement && hasHiddenPart(origin)) {
      const mark = {};
      origins.set(mark, origin);
      Object.assign(copy, { [elementMark]: mark });
    }
  }
  origins.set(copy, origin);
  return copy;
}

/** False for an instance of a class, whose methods a copy would lack. It also holds in another realm, as under Jest. */
function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Whether an object or array has a field or the digits of an integer that the schema's output lacks. */
export function hasHiddenPart({ stored, read }: Origin): boolean {
  if (stored === read || stored.trimStart()[0] !== read[0]) return false;
  const known = membersOf(read);
  return [...membersOf(stored)].some(([name, text]) => {
    const output = known.get(name);
    if (output === undefined) return true;
    return /^-?\d{16,}$/.test(text) ? text !== output : hasHiddenPart({ stored: text, read: output });
  });
}
