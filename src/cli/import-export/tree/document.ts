/** What the parsers of JSON, YAML and .env produce, and how it becomes keys. Scalars keep their text throughout. */
import { InputError, quoted, type InputPosition } from '../../../libraries/import-export/input-error.ts';
import { Tree, treeLimits, type DocumentFormat } from './tree.ts';

export type DocumentValue = DocumentScalar | DocumentList | DocumentMap;

export interface DocumentScalar {
  readonly type: 'scalar';
  /** As written, without quotes and with escapes resolved. */
  readonly text: string;
  /** Its form within an array, unless that is a JSON string: a number, `true`, `false` or `null`. */
  readonly literal?: string | undefined;
}

export interface DocumentList {
  readonly type: 'list';
  readonly items: DocumentValue[];
}

export interface DocumentMap {
  readonly type: 'map';
  readonly members: Map<string, DocumentMember>;
}

export interface DocumentMember {
  readonly value: DocumentValue;
  /** Where its name is. */
  readonly place: InputPosition;
}

/** Throws an `InputError` for a repeated name, of which the usual parsers would silently keep the last. */
export function addMember({ members }: DocumentMap, name: string, member: DocumentMember): void {
  const earlier = members.get(name);
  if (earlier !== undefined) {
    throw new InputError(
      `The name ${quoted(name)} appears twice, here and in line ${earlier.place.line}. Remove one.`,
      member.place,
    );
  }
  members.set(name, member);
}

export function nestedTooDeeply(place: InputPosition | undefined): InputError {
  return new InputError(`It is nested more than ${treeLimits.depthMax} levels deep. Flatten it.`, place);
}

/** Joins nested names with `/`, so an empty object gives no key. Throws an `InputError`. */
export function flatten(root: DocumentValue, format: DocumentFormat): Tree {
  if (root.type !== 'map') {
    const kind = root.type === 'list' ? 'an array' : 'a single value';
    throw new InputError(`It holds ${kind}, which has no name. Give it one, or store it with "flotilla put".`);
  }
  const tree = new Tree(format);
  const addAll = ({ members }: DocumentMap, folder: string): void => {
    for (const [name, { value, place }] of members) {
      checkUnicode(name, place);
      if (value.type === 'map') {
        addAll(value, `${folder}${name}/`);
      } else if (value.type === 'list') {
        tree.add(folder + name, { value: Buffer.from(inJson(value)), contentType: 'application/json', place });
      } else {
        checkUnicode(value.text, place);
        tree.add(folder + name, { value: Buffer.from(value.text), place });
      }
    }
  };
  addAll(root, '');
  return tree;
}

/** `Buffer.from` would store U+FFFD instead, which could also make two names one key. */
function checkUnicode(text: string, place: InputPosition): void {
  if (!/\p{Surrogate}/u.test(text)) return;
  throw new InputError('An escape such as \\ud800 gives half of a character. Complete or remove it.', place);
}

/** It has no whitespace, so that reformatting a file changes no key. */
function inJson(value: DocumentValue): string {
  if (value.type === 'scalar') return value.literal ?? JSON.stringify(value.text);
  if (value.type === 'list') return `[${value.items.map(inJson).join(',')}]`;
  const members = Array.from(value.members, ([name, member]) => `${JSON.stringify(name)}:${inJson(member.value)}`);
  return `{${members.join(',')}}`;
}
