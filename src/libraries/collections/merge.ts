/**
 * Applies an update's changes to the stored JSON text. A schema's output lacks the fields that the schema does not know,
 * and JavaScript rounds long numbers. So the text of each part is copied, unless the update has changed that part.
 *
 * A hidden field of the record itself always stays. One of a nested object stays only while that object is unchanged,
 * because nothing shows whether a changed object still describes the same thing. A field that is passed to `update`
 * then replaces the object. A function may have meant to edit it or to replace it, and is refused.
 */
import { invalidArgument } from '../../client/flotilla-error.ts';

/** Three JSON texts of a record, or of one part of it. */
export interface JsonVersions {
  readonly stored: string;
  /** The schema's output for the stored text. */
  readonly read: string;
  /** The schema's output for the update's result. */
  readonly changed: string;
}

/** The texts of an object's fields by name, or of an array's elements by position. */
export type Members = Map<string, string>;

const token = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]/g;

/** Where a part is in its record. */
interface FieldLocation {
  readonly path: readonly string[];
  /** The part is within a field that the update was passed. */
  readonly isAssigned: boolean;
}

/** Something stored that the schema's output lacks. */
interface HiddenPart {
  readonly kind: 'field' | 'digits';
  readonly path: readonly string[];
}

/**
 * `assigned` has the top-level fields that the update names. Such a field gets its value even if the schema already
 * read it as that, for example as the fallback for an unknown value. If it has no value, it is removed.
 */
export function mergeRecord(versions: JsonVersions, assigned: ReadonlySet<string> = new Set()): string {
  const root: FieldLocation = { path: [], isAssigned: false };
  return areAll(versions, '{') ? mergeObjects(versions, root, assigned) : merge(versions, root);
}

function merge(versions: JsonVersions, place: FieldLocation): string {
  const { stored, read, changed } = versions;
  if (stored === read) return changed;
  if (areAll(versions, '[')) return mergeArrays(versions, place);
  if (!areAll(versions, '{')) {
    const isKept = changed === (place.isAssigned ? JSON.stringify(JSON.parse(stored)) : read);
    return isKept ? stored : changed;
  }
  if (changed !== read) {
    if (place.isAssigned) return changed;
    const hidden = hiddenPartsOf(stored, read, place.path).find(({ kind }) => kind === 'field');
    if (hidden !== undefined) throw unclearChange(hidden);
  }
  return mergeObjects(versions, place);
}

function mergeObjects(versions: JsonVersions, place: FieldLocation, assigned: ReadonlySet<string> = new Set()): string {
  const read = membersOf(versions.read);
  const changed = membersOf(versions.changed);
  const merged = membersOf(versions.stored);
  for (const name of [...read.keys(), ...assigned]) if (!changed.has(name)) merged.delete(name);
  for (const [name, text] of changed) {
    const inner = { path: [...place.path, name], isAssigned: place.isAssigned || assigned.has(name) };
    merged.set(name, mergeMember(merged.get(name), read.get(name), text, inner));
  }
  return objectText(merged);
}

function mergeArrays(versions: JsonVersions, place: FieldLocation): string {
  const stored = [...membersOf(versions.stored).values()];
  const read = [...membersOf(versions.read).values()];
  const changed = [...membersOf(versions.changed).values()];
  // The positions do not correspond if the schema has added or dropped elements.
  if (stored.length !== read.length) {
    if (place.isAssigned) return versions.changed;
    if (versions.changed === versions.read) return versions.stored;
    const [hidden] = hiddenPartsOf(versions.stored, versions.read, place.path);
    if (hidden !== undefined) throw unclearChange(hidden);
    return versions.changed;
  }

  const origins = originsOf(stored, read, changed);
  if (!place.isAssigned && origins.includes(undefined)) {
    // A new element may be an edited version of any that is gone.
    const kept = new Set(origins);
    for (const [at, text] of stored.entries()) {
      const [hidden] = kept.has(at) ? [] : hiddenPartsOf(text, read[at] ?? text, [...place.path, String(at)]);
      if (hidden !== undefined) throw unclearChange(hidden);
    }
  }
  const merged = changed.map((text, at) => {
    const origin = origins[at];
    return origin === undefined ? text : mergeMember(stored[origin], read[origin], text, place);
  });
  return `[${merged.join(',')}]`;
}

function mergeMember(
  stored: string | undefined,
  read: string | undefined,
  changed: string,
  place: FieldLocation,
): string {
  return stored === undefined || read === undefined ? changed : merge({ stored, read, changed }, place);
}

/** For each element of `changed`, the position of the equal one in `read`. Undefined if there is none, or it is unclear. */
function originsOf(stored: string[], read: string[], changed: string[]): (number | undefined)[] {
  const positions = positionsOf(read);
  for (const [text, remaining] of positionsOf(changed)) {
    const equal = positions.get(text) ?? [];
    // Some of several elements that only look alike were removed, and nothing shows which.
    if (remaining.length < equal.length && new Set(equal.map((at) => stored[at])).size > 1) positions.delete(text);
  }
  return changed.map((text) => positions.get(text)?.pop());
}

/** The positions of each text, from the last to the first. */
function positionsOf(texts: readonly string[]): Map<string, number[]> {
  const positions = new Map<string, number[]>();
  for (const [at, text] of [...texts.entries()].reverse()) {
    positions.getOrInsert(text, []).push(at);
  }
  return positions;
}

/** The hidden parts within an object or array. A field that is null holds nothing that could be lost. */
function hiddenPartsOf(stored: string, read: string, parent: readonly string[]): HiddenPart[] {
  if (stored === read || stored[0] !== read[0]) return [];
  const known = membersOf(read);
  return [...membersOf(stored)].flatMap(([name, text]): HiddenPart[] => {
    const path = [...parent, name];
    const output = known.get(name);
    if (output === undefined) return text === 'null' ? [] : [{ kind: 'field', path }];
    const isRounded = text !== output && /^-?\d{16,}$/.test(text) && Number(text) === Number(output);
    return isRounded ? [{ kind: 'digits', path }] : hiddenPartsOf(text, output, path);
  });
}

function unclearChange({ kind, path }: HiddenPart): Error {
  const [problem, remedy] =
    kind === 'field'
      ? ['which the schema does not know', 'add it to the schema, or let unknown fields pass, as z.looseObject does']
      : ['an integer that JavaScript rounds', 'store it as a string'];
  return invalidArgument(
    `The record has ${JSON.stringify(path.join('.'))}, ${problem}. The function has changed or replaced what ` +
      `contains it, so it may or may not still apply. To keep it, ${remedy}. ` +
      'To discard it, pass the new value as a field, as in update(id, { address }), or call set.',
  );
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
