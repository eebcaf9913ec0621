/**
 * Extracts a JSON member's value as the text that was sent. `JSON.parse` converts every number to a double, so a long
 * one loses digits and a large one becomes infinite.
 */
import {
  backslash,
  closingBrace,
  closingBracket,
  closingQuote,
  comma,
  openingBrace,
  openingBracket,
  quote,
  space,
} from './json-limits.ts';

/**
 * Returns the value without whitespace between its tokens, or an empty buffer if the member is absent. As in
 * `JSON.parse`, the last of several members with this name wins. `json` must be a valid object, and `name` ASCII.
 */
export function memberText(json: Buffer, name: string): Buffer {
  const text = withoutWhitespace(json);
  let [from, to] = [0, 0];
  // A byte order mark may precede the brace.
  for (let at = text.indexOf('{') + 1; text[at] === quote;) {
    const nameEnd = closingQuote(text, at) + 1;
    const end = valueEnd(text, nameEnd + 1);
    if (isName(text.toString('latin1', at, nameEnd), name)) [from, to] = [nameEnd + 1, end];
    at = end + 1;
  }
  return text.subarray(from, to);
}

/** Parses only escaped names, which are rare. Parsing every name would dominate the run time. */
function isName(written: string, name: string): boolean {
  return written === `"${name}"` || (written.includes('\\') && JSON.parse(written) === name);
}

function withoutWhitespace(json: Buffer): Buffer {
  const text = Buffer.allocUnsafe(json.length);
  let length = 0;
  let inString = false;
  let escaped = false;
  // By index: an iterator takes ten times as long.
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at] as number;
    if (!inString && byte <= space) continue;
    text[length] = byte;
    length += 1;
    if (byte === quote && !escaped) inString = !inString;
    escaped = byte === backslash && !escaped;
  }
  return text.subarray(0, length);
}

/** The index of the comma after the value, or of the brace that ends the object. */
function valueEnd(text: Buffer, start: number): number {
  let depth = 0;
  for (let at = start; at < text.length; at += 1) {
    const byte = text[at];
    if (depth === 0 && (byte === comma || byte === closingBrace)) return at;
    if (byte === quote) at = closingQuote(text, at);
    else if (byte === openingBracket || byte === openingBrace) depth += 1;
    else if (byte === closingBracket || byte === closingBrace) depth -= 1;
  }
  return text.length;
}
