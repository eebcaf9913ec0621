/**
 * A member's value as the text that was sent. `JSON.parse` makes a double of every number: a long one loses digits, a large one
 * becomes infinite, and neither can be written down again as it was.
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
 * Without the whitespace between its tokens; of several members with this name the last one counts, as it does for `JSON.parse`.
 * Empty when there is none. `json` is an object that `JSON.parse` has taken, `name` is ASCII.
 */
export function memberText(json: Buffer, name: string): Buffer {
  const text = withoutWhitespace(json);
  let [from, to] = [0, 0];
  // A byte order mark may stand before the brace.
  for (let at = text.indexOf('{') + 1; text[at] === quote;) {
    const nameEnd = stringEnd(text, at);
    const end = valueEnd(text, nameEnd + 1);
    if (spells(text.toString('latin1', at, nameEnd), name)) [from, to] = [nameEnd + 1, end];
    at = end + 1;
  }
  return text.subarray(from, to);
}

/** Hardly any name is escaped, and to parse each would take most of the time. */
function spells(written: string, name: string): boolean {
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

/** Behind the closing quote. */
function stringEnd(text: Buffer, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== quote) at += text[at] === backslash ? 2 : 1;
  return at + 1;
}

/** At the comma behind the value, or at the brace that ends the object. */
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
