/**
 * Applies an update's changes to the stored JSON text. A schema's output lacks the fields that the schema does not know,
 * and JavaScript rounds long numbers. So the text of each part is copied, unless the update has changed that part.
 */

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

/**
 * `assigned` has the top-level fields that the update names. Such a field gets its value even if the schema already
 * read it as that, for example as the fallback for an unknown value. If it has no value, it is removed.
 */
export function mergeRecord(versions: JsonVersions, assigned: ReadonlySet<string> = new Set()): string {
  return areAll(versions, '{') ? mergeObjects(versions, assigned, false) : merge(versions, false);
}

function merge(versions: JsonVersions, isAssigned: boolean): string {
  const { stored, read, changed } = versions;
  if (stored === read) return changed;
  if (areAll(versions, '{')) return mergeObjects(versions, new Set(), isAssigned);
  if (areAll(versions, '[')) return mergeArrays(versions, isAssigned);
  const isKept = changed === (isAssigned ? JSON.stringify(JSON.parse(stored)) : read);
  return isKept ? stored : changed;
}

function mergeObjects(versions: JsonVersions, assigned: ReadonlySet<string>, isAssigned: boolean): string {
  const read = membersOf(versions.read);
  const changed = membersOf(versions.changed);
  const merged = membersOf(versions.stored);
  for (const name of [...read.keys(), ...assigned]) if (!changed.has(name)) merged.delete(name);
  for (const [name, text] of changed) {
    merged.set(name, mergeMember(merged.get(name), read.get(name), text, isAssigned || assigned.has(name)));
  }
  return objectText(merged);
}

function mergeArrays(versions: JsonVersions, isAssigned: boolean): string {
  const stored = [...membersOf(versions.stored).values()];
  const read = [...membersOf(versions.read).values()];
  const changed = [...membersOf(versions.changed).values()];
  // The positions do not correspond if the schema has added or dropped elements.
  if (stored.length !== read.length) {
    return !isAssigned && versions.changed === versions.read ? versions.stored : versions.changed;
  }
  const origins = originsOf(read, changed);
  const merged = changed.map((text, at) => {
    const origin = origins[at];
    return origin === undefined ? text : mergeMember(stored[origin], read[origin], text, isAssigned);
  });
  return `[${merged.join(',')}]`;
}

function mergeMember(
  stored: string | undefined,
  read: string | undefined,
  changed: string,
  isAssigned: boolean,
): string {
  return stored === undefined || read === undefined ? changed : merge({ stored, read, changed }, isAssigned);
}

/**
 * The earlier position of each element, or undefined for a new one. An element is the same if it is equal, or else if
 * it has kept its position and one of its members.
 */
function originsOf(read: readonly string[], changed: readonly string[]): (number | undefined)[] {
  const vacated = new Map<string, number[]>();
  for (const [at, text] of [...read.entries()].reverse()) {
    if (changed[at] === text) continue;
    const positions = vacated.get(text) ?? [];
    positions.push(at);
    vacated.set(text, positions);
  }
  const equal = changed.map((text, at) => (read[at] === text ? at : vacated.get(text)?.pop()));
  const taken = new Set(equal);
  return changed.map((text, at) => equal[at] ?? (!taken.has(at) && sharesMember(read[at], text) ? at : undefined));
}

function sharesMember(one: string | undefined, other: string): boolean {
  const members = membersOf(other);
  return [...membersOf(one ?? '')].some(([name, text]) => members.get(name) === text);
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
