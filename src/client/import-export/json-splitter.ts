/**
 * Splits JSON text into objects without holding more than one in memory. It finds only their boundaries, and leaves
 * the syntax within each to `JSON.parse`. It yields:
 *
 * - each top-level object, whether on one line or on several;
 * - each element of a top-level array, as Consul writes them;
 * - each element of a top-level object's `kvs` array, as etcd writes them, and then that object with `kvs` empty.
 */
import { InputError, unknownFormat, type Place } from './input-error.ts';

export interface JsonObjectText {
  readonly text: string;
  readonly place: Place;
  readonly parent: 'none' | 'array' | 'kvs';
}

/** Twice the largest value that a cluster can be configured for, which allows for base64 or escaped quotes. */
const objectCharactersMax = 129 * 1024 * 1024;

/** Commas are optional between objects. A byte order mark appears there when files are concatenated. */
const separators = ' \t\r\n,\ufeff';
const withinString = /["\\\n]/g;

interface OpenObject {
  text: string;
  readonly place: Place;
  /** The number of open braces and brackets. */
  depth: number;
}

export class JsonSplitter {
  readonly #charactersMax: number;
  #parent: JsonObjectText['parent'] = 'none';
  #object: OpenObject | undefined;
  /** The object whose `kvs` are being read. */
  #envelope: OpenObject | undefined;
  #state: 'plain' | 'string' | 'escape' = 'plain';
  /** The last character outside strings that is not whitespace. */
  #previous = '';
  #line = 1;
  /** Where the line begins, relative to the current chunk. */
  #lineStart = 0;
  #lastObjectLine = 0;

  constructor(charactersMax = objectCharactersMax) {
    this.#charactersMax = charactersMax;
  }

  /** Yields the objects that the chunk completes. Chunks may be split anywhere. Throws an `InputError`. */
  *push(chunk: string): Generator<JsonObjectText, void, undefined> {
    for (let at = 0; at < chunk.length;) {
      const object = this.#object;
      if (object === undefined) {
        at = this.#stepBetweenObjects(chunk, at);
        continue;
      }
      at = this.#readObject(object, chunk, at);
      if (object.depth > 0) continue;
      this.#object = undefined;
      yield { text: object.text, place: object.place, parent: this.#parent };
    }
    this.#lineStart -= chunk.length;
  }

  /** Throws an `InputError` if the text ended within an object or array. */
  end(): void {
    if (this.#object === undefined && this.#parent === 'none') return;
    const place = this.#object?.place ?? { line: this.#line };
    throw new InputError('The input is truncated: it ends in the middle of the JSON. Export or copy it again.', place);
  }

  #stepBetweenObjects(chunk: string, at: number): number {
    const character = chunk.charAt(at);
    if (character === '{') {
      this.#object = { text: '{', place: this.#placeAt(at), depth: 1 };
      this.#lastObjectLine = this.#line;
      this.#previous = character;
    } else if (character === '[' && this.#parent === 'none') {
      this.#parent = 'array';
    } else if (character === ']' && this.#parent !== 'none') {
      this.#parent = 'none';
      [this.#object, this.#envelope] = [this.#envelope, undefined];
      // The envelope's own text gets the bracket too.
      if (this.#object !== undefined) return at;
    } else if (character === '\n') {
      this.#startLine(at);
    } else if (!separators.includes(character)) {
      const finding = `a JSON object cannot start with ${JSON.stringify(character)}`;
      if (this.#lastObjectLine === 0) throw unknownFormat(finding, { line: this.#line });
      throw new InputError(`Invalid JSON: ${finding}.`, this.#placeAt(at));
    }
    return at + 1;
  }

  /** Reads up to the end of the object or the chunk, or the start of `kvs`. Returns the position after that. */
  #readObject(object: OpenObject, chunk: string, from: number): number {
    let at = from;
    let opensList = false;
    while (at < chunk.length && object.depth > 0 && !opensList) {
      if (this.#state !== 'plain') {
        at = this.#skipString(chunk, at);
        continue;
      }
      const character = chunk.charAt(at);
      // Otherwise an object without its closing brace would swallow the rest of the file.
      if (character === '{' && !':[,'.includes(this.#previous)) {
        throw new InputError('Invalid JSON: this object has no closing brace.', object.place);
      }
      if (character === '"') this.#state = 'string';
      else if (character === '{' || character === '[') object.depth += 1;
      else if (character === '}' || character === ']') object.depth -= 1;
      else if (character === '\n') this.#startLine(at);
      if (character > ' ') this.#previous = character;
      opensList = character === '[' && object.depth === 2 && this.#parent === 'none';
      at += 1;
    }
    object.text += chunk.slice(from, at);
    if (object.text.length > this.#charactersMax) {
      throw new InputError('This record is larger than any cluster accepts.', object.place);
    }
    if (opensList && /"kvs"\s*:\s*\[$/.test(object.text.slice(-100))) {
      [this.#object, this.#envelope] = [undefined, object];
      this.#parent = 'kvs';
    }
    return at;
  }

  #skipString(chunk: string, at: number): number {
    if (this.#state === 'escape') {
      this.#state = 'string';
      return at + 1;
    }
    withinString.lastIndex = at;
    if (!withinString.test(chunk)) return chunk.length;
    const found = chunk.charAt(withinString.lastIndex - 1);
    if (found === '\n') {
      const advice = 'A quote is missing, or the line was wrapped or cut off.';
      throw new InputError(`Invalid JSON: the line ends inside a string. ${advice}`, { line: this.#line });
    }
    this.#state = found === '"' ? 'plain' : 'escape';
    return withinString.lastIndex;
  }

  #startLine(newlineAt: number): void {
    this.#line += 1;
    this.#lineStart = newlineAt + 1;
  }

  #placeAt(at: number): Place {
    return { line: this.#line, column: this.#lastObjectLine === this.#line ? at - this.#lineStart + 1 : undefined };
  }
}
