/**
 * Turns the bytes of a file into text, as "decode" of the WHATWG Encoding Standard does (section 6): a byte order mark
 * names the encoding and is dropped, and text without one is UTF-8. `TextDecoder` leaves that choice to its caller.
 */
import { TextDecoder } from 'node:util';

/** Its message is a clause that follows the name of the file. */
export class EncodingError extends Error {
  override readonly name = 'EncodingError';

  constructor() {
    super('it is not UTF-8, or UTF-16 with a byte order mark. Save it as UTF-8');
  }
}

/** Throws an `EncodingError`. Replacing invalid bytes would make different texts equal. */
export function decodeText(bytes: Uint8Array): string {
  return decode(decoderFor(bytes), bytes, { stream: false });
}

/** Chunks may be split anywhere. Throws an `EncodingError`. */
export async function* decodeStream(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined;
  let pending = Buffer.alloc(0);
  for await (const chunk of chunks) {
    pending = Buffer.concat([pending, chunk]);
    if (pending.length < 2) continue;
    decoder ??= decoderFor(pending);
    yield decode(decoder, pending, { stream: true });
    pending = Buffer.alloc(0);
  }
  yield decode(decoder ?? decoderFor(pending), pending, { stream: false });
}

function decoderFor([first, second]: Uint8Array): TextDecoder {
  if (first === 0xff && second === 0xfe) return new TextDecoder('utf-16le', { fatal: true });
  if (first === 0xfe && second === 0xff) return new TextDecoder('utf-16be', { fatal: true });
  return new TextDecoder('utf-8', { fatal: true });
}

function decode(decoder: TextDecoder, bytes: Uint8Array, options: { readonly stream: boolean }): string {
  let text: string;
  try {
    text = decoder.decode(bytes, options);
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'ERR_ENCODING_INVALID_ENCODED_DATA' ? new EncodingError() : error;
  }
  // No JSON, PEM or token has a NUL. UTF-16 without a mark is full of them, and would otherwise pass as UTF-8.
  if (text.includes('\0')) throw new EncodingError();
  return text;
}
