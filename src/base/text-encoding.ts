/** Decodes JSON text saved as UTF-8 or UTF-16 (what Windows PowerShell writes), and drops a byte order mark. */
import { TextDecoder } from 'node:util';

/** Replaces invalid bytes with U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes);
}

/** Chunks may be split anywhere. Throws `ERR_ENCODING_INVALID_ENCODED_DATA` on invalid bytes. */
export async function* decodeStream(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined;
  let pending = Buffer.alloc(0);
  for await (const chunk of chunks) {
    pending = Buffer.concat([pending, chunk]);
    if (pending.length < 2) continue;
    decoder ??= new TextDecoder(encodingOf(pending), { fatal: true });
    yield decoder.decode(pending, { stream: true });
    pending = Buffer.alloc(0);
  }
  yield (decoder ?? new TextDecoder('utf-8', { fatal: true })).decode(pending);
}

/** JSON starts with an ASCII character, so a zero byte identifies UTF-16 even without a byte order mark. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || first === 0) return 'utf-16be';
  return 'utf-8';
}
