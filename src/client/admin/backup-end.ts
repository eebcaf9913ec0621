/**
 * Tells a whole backup from one that was cut short. HTTP cannot: a proxy that speaks HTTP/1.0 to the node takes the end
 * of that connection for the end of the response, and passes it on as a proper one.
 *
 * A node writes the gzip trailer only after the last line, and the trailer has a checksum of all content. Finding it
 * takes decompressing, which runs on the thread pool. The lines are neither parsed nor kept.
 */
import { finished } from 'node:stream/promises';

/** Passes the chunks on. Returns undefined if they are exactly one gzip file, and otherwise what is wrong. */
export async function* checkingEnd(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, string | undefined> {
  // Loaded here, because few programs make backups.
  const { createGunzip } = process.getBuiltinModule('node:zlib');
  const gunzip = createGunzip({ chunkSize: 256 * 1024 }).resume();
  let defect: string | undefined;
  let wake = (): void => undefined;
  const ended = finished(gunzip).catch((error: unknown) => {
    const { code, message } = error as NodeJS.ErrnoException;
    defect = code === 'Z_BUF_ERROR' ? 'its end is missing' : `gzip reports "${message}"`;
    wake();
  });
  let receivedBytes = 0;
  try {
    for await (const chunk of chunks) {
      // The chunk is checked before the reader gets it, because the reader may overwrite it.
      await new Promise<void>((resolve) => {
        wake = resolve;
        gunzip.write(chunk, () => resolve());
      });
      if (defect !== undefined) return defect;
      receivedBytes += chunk.length;
      // Node ignores trailing bytes that start with a zero.
      if (gunzip.bytesWritten < receivedBytes) return 'data follows its end';
      yield chunk;
    }
    gunzip.end();
    await ended;
    return defect;
  } finally {
    gunzip.destroy();
  }
}
