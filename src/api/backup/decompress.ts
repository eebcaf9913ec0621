import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { asBuffer } from '../../base/bytes.ts';
import { corrupt, truncated } from './backup-error.ts';

export type ByteSource = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

const gzipFirstByte = 0x1f;

/**
 * Yields the uncompressed bytes. A file that was already decompressed, as some browsers do, passes through. Node's
 * `createUnzip` refuses such a file, and `client/`, which uses this, has no dependencies.
 */
export async function* decompress(source: ByteSource): AsyncGenerator<Buffer, void, undefined> {
  let sourceBytes = 0;
  const chunks = (async function* () {
    for await (const chunk of source) {
      sourceBytes += chunk.length;
      if (chunk.length > 0) yield asBuffer(chunk);
    }
  })();
  const first = await chunks.next();
  if (first.done === true) return;
  const all = (async function* () {
    try {
      yield first.value;
      yield* chunks;
    } finally {
      await chunks.return();
    }
  })();
  if (first.value[0] !== gzipFirstByte) return yield* all;

  const gunzip = createGunzip({ chunkSize: 256 * 1024 });
  // An error destroys `gunzip`, and reading it throws that error.
  pipeline(all, gunzip, () => undefined);
  try {
    yield* gunzip as AsyncIterable<Buffer>;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'Z_BUF_ERROR') throw truncated();
    throw code === 'Z_DATA_ERROR' ? corrupt(`gzip reports "${message}"`) : error;
  }
  // Node ignores trailing bytes that start with a zero.
  if (gunzip.bytesWritten < sourceBytes) throw corrupt('data follows its end');
}
