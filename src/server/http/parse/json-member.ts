/**
 * Extracts a JSON member's value as the text that was sent. `JSON.parse` converts every number to a double, so a long
 * one loses digits and a large one becomes infinite.
 */
const space = 0x20;
const quote = 0x22;
const comma = 0x2c;
const openingBracket = 0x5b;
const backslash = 0x5c;
const closingBracket = 0x5d;
const openingBrace = 0x7b;
const closingBrace = 0x7d;

/**
 * Returns the value without whitespace between its tokens, or an empty buffer if the member is absent. As in
 * `JSON.parse`, the last of several members with this name wins. `json` must be a valid object, and `name` ASCII.
 */
export function memberText(json: Buffer, name: string): Buffer {
  const text = withoutWhitespace(json);
  let [from, to] = [0, 0];
  // A byte order mark may precede the brace.
  for (let at = text.indexOf('{') + 1; text[at] === quote;) {
    const nameEnd = stringEnd(text, at);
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

/** The index after the closing quote. */
function stringEnd(text: Buffer, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== quote) at += text[at] === backslash ? 2 : 1;
  return at + 1;
}

/** The index of the comma after the value, or of the brace that ends the object. */
function valueEnd(text: Buffer, start: number): number {
  let depth = 0;
  for (let at = start; at < text.length; at += 1) {
    const byte = text[at];
    if (depth === 0 && (byte === comma || byte === closingBrace)) return at;
    if (byte === quote) at = stringEnd(text, at) - 1;
    else if (byte === openingBracket || byte === openingBrace) depth += 1;
    else if (byte === closingBracket || byte === closingBrace) depth -= 1;
  }
  return text.length;
}
