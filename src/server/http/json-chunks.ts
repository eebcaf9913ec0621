/** Measures and renders JSON without building the whole text, which can be six times as large as its strings. */

/** The most characters of a string that are escaped at once, and the length from which a chunk is complete. */
const chunkCharacters = 16 * 1024;
/** An estimate for a number, a date or the punctuation around a value. */
const bytesPerValue = 8;
// oxlint-disable-next-line no-control-regex
const escapedCharacter = /["\\\x00-\x1f]/;
const shortEscapes = new Set(Buffer.from('"\\\b\f\n\r\t'));

export interface JsonBytes {
  /** The size of the value as it is. */
  raw: number;
  /** The size of its JSON text. */
  rendered: number;
}

/** Both sizes are estimates, which are exact for long strings. */
export function jsonBytesOf(value: unknown, sum: JsonBytes = { raw: 0, rendered: 0 }): JsonBytes {
  const bytes = typeof value === 'string' ? Buffer.byteLength(value) : 0;
  sum.raw += bytesPerValue + bytes;
  sum.rendered += bytesPerValue + bytes + (typeof value === 'string' ? escapeBytesOf(value) : 0);
  if (typeof value === 'object' && value !== null) for (const part of Object.values(value)) jsonBytesOf(part, sum);
  return sum;
}

function escapeBytesOf(text: string): number {
  let bytes = 0;
  for (let at = text.search(escapedCharacter); at >= 0 && at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code < 0x20 || code === 0x22 || code === 0x5c) bytes += code > 0x07 && shortEscapes.has(code) ? 1 : 5;
  }
  return bytes;
}

/** A large string is copied several times on its way to a socket. This takes two passes, but leaves no large garbage. */
export function jsonBuffer(value: unknown): Buffer {
  let length = 0;
  for (const chunk of jsonChunks(value)) length += Buffer.byteLength(chunk);
  const buffer = Buffer.allocUnsafe(length);
  let at = 0;
  for (const chunk of jsonChunks(value)) at += buffer.write(chunk, at);
  return buffer;
}

/** The last chunk ends with a newline, like every JSON response. */
export function* jsonChunks(value: unknown): Generator<string> {
  let chunk = '';
  for (const token of tokensOf(value)) {
    chunk += token;
    if (chunk.length < chunkCharacters) continue;
    yield chunk;
    chunk = '';
  }
  yield `${chunk}\n`;
}

function* tokensOf(value: unknown): Generator<string> {
  if (typeof value === 'string') {
    yield '"';
    for (let at = 0; at < value.length;) {
      const last = at + chunkCharacters - 1;
      // A surrogate pair stays in one chunk.
      const end = last + ((value.codePointAt(last) ?? 0) > 0xffff ? 2 : 1);
      yield JSON.stringify(value.slice(at, end)).slice(1, -1);
      at = end;
    }
    yield '"';
  } else if (Array.isArray(value)) {
    yield '[';
    for (const [at, item] of value.entries()) {
      if (at > 0) yield ',';
      yield* tokensOf(item ?? null);
    }
    yield ']';
  } else if (typeof value === 'object' && value !== null && !('toJSON' in value)) {
    yield '{';
    const fields = Object.entries(value).filter(([, field]) => field !== undefined);
    for (const [at, [name, field]] of fields.entries()) {
      yield `${at > 0 ? ',' : ''}${JSON.stringify(name)}:`;
      yield* tokensOf(field);
    }
    yield '}';
  } else {
    yield JSON.stringify(value);
  }
}
