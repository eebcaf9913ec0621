/**
 * Applies an update's changes to the stored JSON text. A schema's output lacks the fields that the schema does not know,
 * and JavaScript rounds long numbers. So the text of each part is copied, unless the update has changed that part.
 *
 * Such a hidden part stays for as long as its object does. A field's name identifies its object. An element's position
 * does not, because an update may remove, replace or move elements, and one user must never inherit another's hidden
 * role. An element is therefore the stored one only if a function has derived it from that, if it is unchanged, or if it
 * has the same `id`. A function that rebuilds such an element may mean an edit or a replacement, so it is refused.
 */
import { isRecord } from '../../client/arguments/option-checker.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { isObject } from '../common/json.ts';

/** Two JSON texts of a record, or of one part of it. */
interface Origin {
  readonly stored: string;
  /** The schema's output for the stored text. */
  readonly read: string;
}

export interface JsonVersions extends Origin {
  /** The schema's output for the update's result. */
  readonly changed: string;
  /** The update's result itself, if it is derived from a value of `withOrigins`. */
  readonly result?: unknown;
}

/** The texts of an object's fields by name, or of an array's elements by position. */
export type Members = Map<string, string>;

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]/g;
/** It is enumerable, so that `{ ...element, count }` copies it, as it would copy the hidden fields themselves. */
const originMark = Symbol('stored element');

/**
 * `assigned` has the top-level fields that the update names. Such a field gets its value even if the schema already
 * read it as that, for example as the fallback for an unknown value. If it has no value, it is removed.
 */
export function mergeRecord(versions: JsonVersions, assigned: ReadonlySet<string> = new Set()): string {
  return areAll(versions, '{') ? mergeObjects(versions, false, assigned) : merge(versions, false);
}

/** Returns `value`, whose JSON is `read`, or a copy in which each element that has hidden parts knows its stored text. */
export function withOrigins<Value>(value: Value, origin: Origin): Value {
  if (!isObject(value) || !hasHiddenPart(origin)) return value;
  const stored = membersOf(origin.stored);
  const read = membersOf(origin.read);
  const originOf = (name: string): Origin => ({ stored: stored.get(name) ?? '', read: read.get(name) ?? '' });
  if (!Array.isArray(value)) {
    const fields = Object.entries(value).map(([name, field]) => [name, withOrigins(field, originOf(name))]);
    return Object.fromEntries(fields) as Value;
  }
  if (stored.size !== read.size) return value;
  return value.map((element: unknown, at) => {
    const inner = originOf(String(at));
    const copy = withOrigins(element, inner);
    return copy !== element && isRecord(copy) ? { ...copy, [originMark]: inner } : copy;
  }) as Value;
}

/** `isAssigned` says that the part is within a field that the update was passed. */
function merge(versions: JsonVersions, isAssigned: boolean): string {
  const { stored, read, changed } = versions;
  if (stored === read) return changed;
  if (areAll(versions, '[')) return mergeArrays(versions, isAssigned);
  if (areAll(versions, '{')) return mergeObjects(versions, isAssigned);
  return changed === (isAssigned ? JSON.stringify(JSON.parse(stored)) : read) ? stored : changed;
}

function mergeObjects(versions: JsonVersions, isAssigned: boolean, assigned: ReadonlySet<string> = new Set()): string {
  const known = membersOf(versions.read);
  const wanted = membersOf(versions.changed);
  const merged = membersOf(versions.stored);
  for (const name of [...known.keys(), ...assigned]) if (!wanted.has(name)) merged.delete(name);
  for (const [name, changed] of wanted) {
    const stored = merged.get(name);
    const read = known.get(name);
    const result = isObject(versions.result) ? versions.result[name] : undefined;
    const isNew = stored === undefined || read === undefined;
    merged.set(name, isNew ? changed : merge({ stored, read, changed, result }, isAssigned || assigned.has(name)));
  }
  return objectText(merged);
}

function mergeArrays(versions: JsonVersions, isAssigned: boolean): string {
  const stored = [...membersOf(versions.stored).values()];
  const read = [...membersOf(versions.read).values()];
  const changed = [...membersOf(versions.changed).values()];
  // The positions do not correspond if the schema has added or dropped elements. Those that it has dropped stay.
  if (stored.length !== read.length) {
    if (isAssigned) return versions.changed;
    if (versions.changed === versions.read) return versions.stored;
    if (!read.every((text) => stored.includes(text))) throw unclearElement();
    const known = new Set(read);
    return `[${[...changed, ...stored.filter((text) => !known.has(text))].join(',')}]`;
  }

  const old = stored.map((text, at) => ({ stored: text, read: read[at] as string }));
  const results = alignedResults(versions.result, changed);
  const origins = changed.map((_, at) => markOf(results[at]));
  for (const keyOf of [(text: string) => text, idOf]) matchOrigins(origins, old, changed, keyOf);
  if (!isAssigned) checkNoneRebuilt(origins, old, changed);
  const merged = changed.map((text, at) => {
    // An array within an array has no fields to inherit, and its own elements are matched in turn.
    const origin = origins[at] ?? (text.startsWith('[') ? old[at] : undefined);
    return origin === undefined ? text : merge({ ...origin, changed: text, result: results[at] }, isAssigned);
  });
  return `[${merged.join(',')}]`;
}

/** Safety: a new element may be an edited copy of one that is gone, whose hidden parts would then be lost. */
function checkNoneRebuilt(
  origins: readonly (Origin | undefined)[],
  old: readonly Origin[],
  changed: readonly string[],
): void {
  const hasNew = changed.some(
    (text, at) => origins[at] === undefined && text.startsWith('{') && idOf(text) === undefined,
  );
  if (!hasNew) return;
  const kept = new Set(origins.map((origin) => origin?.stored));
  if (old.some((origin) => !kept.has(origin.stored) && hasHiddenPart(origin))) throw unclearElement();
}

function unclearElement(): Error {
  return invalidArgument(
    'The function has replaced an element of an array that has data which the schema does not know. To keep that data, ' +
      'change the element or copy it, as in { ...line, count }. To discard it, pass the array as a field, or call set.',
  );
}

/** The elements of an update's result, unless the schema has moved them to other positions, as by sorting. */
function alignedResults(result: unknown, changed: readonly string[]): readonly unknown[] {
  if (!Array.isArray(result) || result.length !== changed.length) return [];
  const texts = new Set(changed);
  const isMoved = (element: unknown, at: number): boolean => {
    const text = markOf(element) === undefined ? '' : JSON.stringify(element);
    return text !== changed[at] && texts.has(text);
  };
  return result.some(isMoved) ? [] : result;
}

function markOf(element: unknown): Origin | undefined {
  return isObject(element) ? (element[originMark] as Origin | undefined) : undefined;
}

/** Fills the gaps in `origins` with the unclaimed elements of `old` that have the same key. */
function matchOrigins(
  origins: (Origin | undefined)[],
  old: readonly Origin[],
  changed: readonly string[],
  keyOf: (text: string) => string | undefined,
): void {
  const claimed = new Set(origins.map((origin) => origin?.stored));
  const free = old.filter(({ stored }) => !claimed.has(stored));
  const candidates = Map.groupBy(free, ({ read }) => keyOf(read));
  const gaps = [...changed.keys()].filter((at) => origins[at] === undefined);
  for (const [key, positions] of Map.groupBy(gaps, (at) => keyOf(changed[at] as string))) {
    const alike = key === undefined ? [] : (candidates.get(key) ?? []);
    // Some of several elements that only look alike were removed, and nothing shows which.
    if (positions.length < alike.length && new Set(alike.map(({ stored }) => stored)).size > 1) continue;
    for (const [nth, at] of positions.entries()) origins[at] = alike[nth];
  }
}

function idOf(text: string): string | undefined {
  const id = text.startsWith('{') ? membersOf(text).get('id') : undefined;
  return id === 'null' ? undefined : id;
}

/** Whether an object or array has a field or the digits of an integer that the schema's output lacks. */
function hasHiddenPart({ stored, read }: Origin): boolean {
  if (stored === read || stored.trimStart()[0] !== read[0]) return false;
  const known = membersOf(read);
  return [...membersOf(stored)].some(([name, text]) => {
    const output = known.get(name);
    if (output === undefined) return true;
    return /^-?\d{16,}$/.test(text) ? text !== output : hasHiddenPart({ stored: text, read: output });
  });
}

function areAll({ stored, read, changed }: JsonVersions, bracket: '{' | '['): boolean {
  return [stored, read, changed].every((text) => text.trimStart().startsWith(bracket));
}

/** `text` must be valid JSON. A value that is neither an object nor an array has no members. */
export function membersOf(text: string): Members {
  const members: Members = new Map();
  let depth = 0;
  let start = 0;
  let name: string | undefined;
  for (const { 0: mark, index } of text.matchAll(token)) {
    if (depth === 1 && (mark === ',' || mark === ':' || mark === '}' || mark === ']')) {
      const part = text.slice(start, index).trim();
      start = index + 1;
      if (mark === ':') name = JSON.parse(part) as string;
      else if (part !== '') members.set(name ?? String(members.size), part);
    }
    if (mark === '}' || mark === ']') depth -= 1;
    if (mark !== '{' && mark !== '[') continue;
    if (depth === 0) start = index + 1;
    depth += 1;
  }
  return members;
}

export function objectText(members: Members): string {
  return `{${[...members].map(([name, text]) => `${JSON.stringify(name)}:${text}`).join(',')}}`;
}
