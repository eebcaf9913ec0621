/**
 * Measures a line of JSON as its bytes arrive, before it is parsed.
 *
 * Safety: the length of a line does not bound its memory. `JSON.parse` makes about 60 bytes of heap from each `{},`, and
 * a process that runs out of heap aborts. gzip shrinks such a line a thousandfold.
 */
import { lineDepthMax, lineValuesMax } from './format.ts';

const quote = 0x22;
const comma = 0x2c;
const openingBracket = 0x5b;
const backslash = 0x5c;
const closingBracket = 0x5d;
const openingBrace = 0x7b;
const closingBrace = 0x7d;

export interface ShapeLimits {
  readonly valuesMax: number;
  readonly depthMax: number;
}

export class LineShape {
  readonly #limits: ShapeLimits;
  /** Each value in an array or object follows a comma or an opening bracket, so those are counted. */
  #values = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  constructor(limits: ShapeLimits = { valuesMax: lineValuesMax, depthMax: lineDepthMax }) {
    this.#limits = limits;
  }

  /** Returns what is wrong with the line so far, to complete a sentence that begins with "line 2". */
  add(bytes: Uint8Array): string | undefined {
    let isInString = this.#isInString;
    let at = this.#isEscaped ? 1 : 0;
    for (; at < bytes.length; at += 1) {
      const byte = bytes[at];
      if (byte === quote) {
        isInString = !isInString;
      } else if (isInString) {
        if (byte === backslash) at += 1;
      } else if (byte === comma) {
        this.#values += 1;
      } else if (byte === openingBracket || byte === openingBrace) {
        this.#values += 1;
        this.#depth += 1;
        if (this.#depth > this.#limits.depthMax) return 'is nested too deeply';
      } else if (byte === closingBracket || byte === closingBrace) {
        this.#depth -= 1;
      }
    }
    this.#isInString = isInString;
    this.#isEscaped = at > bytes.length;
    return this.#values > this.#limits.valuesMax ? 'has too many JSON values' : undefined;
  }
}
