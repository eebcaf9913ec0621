/**
 * Limits on the shape of a JSON body, checked before it is parsed. `JSON.parse` blocks the event loop, and its time and
 * memory depend on the number of values far more than on the number of bytes.
 */
import { operationsMax } from '../../../api/limits.ts';
import { failure, type Failure } from '../failure.ts';

/** Valid requests have at most six levels. */
const jsonDepthMax = 16;
/** The largest valid transaction has about 18,000 values. */
const jsonValuesMax = 32_768;

export interface JsonShape {
  readonly depth: number;
  /** Array elements and object members, at any depth. */
  readonly values: number;
  /** Elements or members of the outermost array or object. */
  readonly outerValues: number;
  /** The size of all arrays and objects inside the outermost one, without whitespace between tokens. */
  readonly nestedBytes: number;
}

/**
 * `storedBytesMax` is for routes that store a nested JSON value as text. Such a value may have any shape, so its size
 * is limited instead.
 */
export function checkJsonLimits(json: Uint8Array, storedBytesMax?: number): Failure | undefined {
  const { depth, values, outerValues, nestedBytes } = measureJson(json);
  if (storedBytesMax === undefined) {
    if (depth > jsonDepthMax) return refusal(`it is nested more than ${jsonDepthMax} levels deep.`);
    if (values <= jsonValuesMax) return undefined;
    return refusal(`it has more than ${jsonValuesMax} values. Send at most ${operationsMax} operations per request.`);
  }
  if (outerValues > jsonValuesMax) return refusal(`it has more than ${jsonValuesMax} values.`);
  if (nestedBytes <= storedBytesMax) return undefined;
  return failure('value_too_large', `The value has ${nestedBytes} bytes; at most ${storedBytesMax} bytes are allowed.`);
}

export const space = 0x20;
export const quote = 0x22;
export const comma = 0x2c;
export const openingBracket = 0x5b;
export const backslash = 0x5c;
export const closingBracket = 0x5d;
export const openingBrace = 0x7b;
export const closingBrace = 0x7d;

/** One pass, constant memory. For malformed JSON the counts cover at least the part that a parser would read. */
export function measureJson(json: Uint8Array): JsonShape {
  const shape = { depth: 0, values: 0, outerValues: 0, nestedBytes: 0 };
  let level = 0;
  let expectsValue = false;
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at] as number;
    if (byte <= space) continue;
    const opens = byte === openingBracket || byte === openingBrace;
    const closes = byte === closingBracket || byte === closingBrace;
    if (expectsValue && !closes) {
      shape.values += 1;
      if (level === 1) shape.outerValues += 1;
    }
    expectsValue = opens || byte === comma;
    const start = at;
    if (byte === quote) at = closingQuote(json, at);
    if (opens) level += 1;
    if (level > shape.depth) shape.depth = level;
    if (level > 1) shape.nestedBytes += at - start + 1;
    if (closes) level -= 1;
  }
  return shape;
}

export function closingQuote(json: Uint8Array, opening: number): number {
  let at = opening + 1;
  while (at < json.length && json[at] !== quote) at += json[at] === backslash ? 2 : 1;
  return at;
}

function refusal(reason: string): Failure {
  return failure('invalid_request', `The body is not JSON that this route accepts: ${reason}`);
}
