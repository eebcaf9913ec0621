/**
 * Applies an update's changes to the stored JSON text. A schema's output lacks the fields that the schema does not know,
 * and JavaScript rounds long numbers. So the text of each part is copied, unless the update has changed that part.
 *
 * Such a hidden part stays for as long as its object does, and follows one that a function moves (`origins.ts`). Otherwise
 * a field's name identifies its object. An element's position does not, because an update may remove, replace or move
 * elements, and one user must never inherit another's hidden role. An element is therefore the stored one only if a
 * function has derived it from that, if it is unchanged, or if it has the same `id`. A function that rebuilds such an
 * element may mean an edit or a replacement, so it is refused.
 */
import { invalidArgument } from '../../client/flotilla-error.ts';
import { isObject } from '../common/json.ts';
import { membersOf, objectText } from './json-members.ts';
import { carriesHiddenPart, hasHiddenPart, originOf, type Origin } from './origins.ts';

export interface JsonVersions extends Origin {
  /** The schema's output for the update's result. */
  readonly changed: string;
  /** The update's result itself, if it is derived from a value of `withOrigins`. */
  readonly result?: unknown;
}

const noOrigin: Origin = { stored: '', read: '' };

/**
 * `assigned` has the top-level fields that the update names. Such a field gets its value even if the schema already
 * read it as that, for example as the fallback for an unknown value. If it has no value, it is removed.
 */
export function mergeRecord(versions: JsonVersions, assigned: ReadonlySet<string> = new Set()): string {
  return areAll(versions, '{') ? mergeObjects(versions, false, assigned) : merge(versions, false);
}

/** `isAssigned` says that the part is within a field that the update was passed. */
function merge(inPlace: JsonVersions, isAssigned: boolean): string {
  const { changed, result } = inPlace;
  let versions = { ...inPlace, ...originOf(result) };
  if (versions.stored === versions.read) {
    if (!carriesHiddenPart(result)) return changed;
    const empty = changed.startsWith('[') ? '[]' : '{}';
    versions = { stored: empty, read: empty, changed, result };
  }
  const { stored, read } = versions;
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
    const origin = stored === undefined || read === undefined ? noOrigin : { stored, read };
    merged.set(name, merge({ ...origin, changed, result }, isAssigned || assigned.has(name)));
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
  const origins = changed.map((_, at) => originOf(results[at]));
  for (const keyOf of [(text: string) => text, idOf]) matchOrigins(origins, old, changed, keyOf);
  if (!isAssigned) checkNoneRebuilt(origins, old, changed, results);
  const merged = changed.map((text, at) => {
    // An array within an array has no fields to inherit, and its own elements are matched in turn.
    const origin = origins[at] ?? (text.startsWith('[') ? old[at] : undefined) ?? noOrigin;
    return merge({ ...origin, changed: text, result: results[at] }, isAssigned);
  });
  return `[${merged.join(',')}]`;
}

/**
 * Safety: a new element may be an edited copy of one that is gone, whose hidden parts would then be lost. If the function
 * returns elements that it was given, as in `[...lines, line].slice(-9)`, that holds only for one between the same of those.
 */
function checkNoneRebuilt(
  origins: readonly (Origin | undefined)[],
  old: readonly Origin[],
  changed: readonly string[],
  results: readonly unknown[],
): void {
  const added = changed.map(
    (text, at) => origins[at] === undefined && text.startsWith('{') && idOf(text) === undefined,
  );
  if (!added.includes(true)) return;
  const kept = new Set(origins.map((origin) => origin?.stored));
  const gone = old.map((origin) => !kept.has(origin.stored) && hasHiddenPart(origin));
  const given = new Set(results.map((result) => originOf(result)?.stored));
  const gapsOfAdded = gapsOf(added, (at) => originOf(results[at]) !== undefined);
  const gapsOfGone = gapsOf(gone, (at) => given.has(old[at]?.stored));
  if (!gapsOfAdded.isDisjointFrom(gapsOfGone)) throw unclearElement();
}

/** For each position that is set, the number of fixed positions before it. */
function gapsOf(positions: readonly boolean[], isFixed: (at: number) => boolean): Set<number> {
  const gaps = new Set<number>();
  let fixed = 0;
  for (const [at, isSet] of positions.entries()) {
    if (isSet) gaps.add(fixed);
    else if (isFixed(at)) fixed += 1;
  }
  return gaps;
}

function unclearElement(): Error {
  return invalidArgument(
    'The function has replaced an element of an array that has data which the schema does not know. To keep that data, ' +
      'change the element or copy it, as in { ...line, count }. To discard it, pass the array as a field, or call set.',
  );
}

/** The elements of an update's result. If the schema has moved them, as by sorting, they are found by their text. */
function alignedResults(result: unknown, changed: readonly string[]): readonly unknown[] {
  if (!Array.isArray(result)) return [];
  const textOf = (element: unknown): string => (originOf(element) === undefined ? '' : JSON.stringify(element));
  const texts = new Set(changed);
  const isMoved = (text: string, at: number): boolean => text !== changed[at] && texts.has(text);
  if (result.length === changed.length && !result.map(textOf).some(isMoved)) return result;
  const byText = Map.groupBy(result as unknown[], textOf);
  return changed.map((text) => byText.get(text)?.shift());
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

function areAll({ stored, read, changed }: JsonVersions, bracket: '{' | '['): boolean {
  return [stored, read, changed].every((text) => text.trimStart().startsWith(bracket));
}
