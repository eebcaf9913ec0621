/**
 * Splits JSON text into objects without holding more than one in memory. It finds only their boundaries, and leaves
 * the syntax within each to `JSON.parse`. It yields:
 *
 * - each top-level object, whether on one line or on several;
 * - each element of a top-level array, as Consul writes them;
 * - each element of a top-level object's `kvs` array, as etcd writes them, and then that object with `kvs` empty.
 *
 * Safety: `JSON.parse` takes 30 times the size of a text such as `[{},{},…]`, and gzip shrinks that text to a thousandth.
 * So the size, the structure and the depth of an object are limited while it arrives, before anything parses it.
 *
 * `client/` has no dependencies. A streaming parser, `@streamparser/json`, also took 1.3 to 1.6 times the CPU time.
 */
import { lineBytesMax } from '../../api/backup/format.ts';
import { InputError, unknownFormat, type InputPosition } from './input-error.ts';

export interface JsonObjectText {
  readonly text: string;
  readonly place: InputPosition;
  readonly parent: 'none' | 'array' | 'kvs';
}

/** Twice the largest value that a cluster can be configured for, which allows for base64 or escaped quotes. */
const objectCharactersMax = 129 * 1024 * 1024;
/**
 * The characters outside strings, from the end of one object to the end of the next. A record has a few dozen, and the
 * header of a backup with the most roles and tokens has three quarters of this.
 */
const plainCharactersMax = 1024 * 1024;
const depthMax = 32;
/** More text than this is kept outside the JavaScript heap until its object is complete. */
const heapCharactersMax = 1024 * 1024;
/** Enough to recognize `"kvs": [`. */
const tailCharacters = 100;

/** Commas are optional between objects. A byte order mark appears there when files are concatenated. */
const separators = ' \t\r\n,\ufeff';
const withinString = /["\\\n]/g;

interface OpenObject {
  /** The text is that of `earlier`, followed by `text`. */
  readonly earlier: Buffer[];
  text: string;
  /** The end of the text. Slicing it from `text` would copy all of that each time. */
  tail: string;
  characters: number;
  escapes: number;
  readonly place: InputPosition;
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
  #plainCharacters = 0;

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
      this.#plainCharacters = 0;
      yield { text: takeText(object), place: object.place, parent: this.#parent };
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
    this.#plainCharacters += 1;
    if (this.#plainCharacters > plainCharactersMax) {
      throw new InputError('There is no record in the last MiB of text. Check what wrote it.', { line: this.#line });
    }
    if (character === '{') {
      const place = this.#placeAt(at);
      this.#object = { earlier: [], text: '{', tail: '{', characters: 1, escapes: 0, place, depth: 1 };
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
        at = this.#skipString(object, chunk, at);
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
      this.#plainCharacters += 1;
      if (this.#plainCharacters > plainCharactersMax) throw noRecord('too large', object.place);
      if (object.depth > depthMax) throw noRecord('nested too deeply', object.place);
      opensList = character === '[' && object.depth === 2 && this.#parent === 'none';
      at += 1;
    }
    this.#append(object, chunk.slice(from, at));
    if (opensList && /"kvs"\s*:\s*\[$/.test(object.tail)) {
      [this.#object, this.#envelope] = [undefined, object];
      this.#parent = 'kvs';
    }
    return at;
  }

  #append(object: OpenObject, text: string): void {
    object.text += text;
    object.characters += text.length;
    // Without its escapes, a record is no longer than a line of a backup.
    if (object.characters > this.#charactersMax || object.characters - object.escapes > lineBytesMax) {
      throw new InputError('This record is larger than any cluster accepts.', object.place);
    }
    if (object.depth === 0) return;
    object.tail = (object.tail + text.slice(-tailCharacters)).slice(-tailCharacters);
    if (object.text.length <= heapCharactersMax) return;
    // The decoder never ends a chunk within a surrogate pair.
    object.earlier.push(Buffer.from(object.text));
    object.text = '';
  }

  #skipString(object: OpenObject, chunk: string, at: number): number {
    if (this.#state === 'escape') {
      // Of the six characters of `\u00e9`, five are overhead.
      object.escapes += chunk.charAt(at) === 'u' ? 5 : 1;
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

  #placeAt(at: number): InputPosition {
    return { line: this.#line, column: this.#lastObjectLine === this.#line ? at - this.#lineStart + 1 : undefined };
  }
}

function takeText({ earlier, text }: OpenObject): string {
  return earlier.length === 0 ? text : Buffer.concat([...earlier.splice(0), Buffer.from(text)]).toString();
}

function noRecord(finding: string, place: InputPosition): InputError {
  const advice = 'If it wraps the records, unwrap them, for example with jq.';
  return new InputError(`This JSON object is ${finding} to be a record. ${advice}`, place);
}
