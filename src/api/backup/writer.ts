/** Writes a backup file as a stream. */
import { createHash } from 'node:crypto';
import { pipeline, type TransformOptions } from 'node:stream';
import { createGzip, type ZlibOptions } from 'node:zlib';
import {
  encodeChecksum,
  encodeHeader,
  encodeRecord,
  encodeTotals,
  type BackupHeader,
  type BackupRecord,
} from './format.ts';

export interface BackupContent {
  readonly header: BackupHeader;
  /** Pulled as the output is consumed. Only a few batches are in memory at a time. */
  readonly batches: AsyncIterable<readonly BackupRecord[]> | Iterable<readonly BackupRecord[]>;
  /** Called after the last batch. */
  readonly leasedKeys?: () => number;
}

/** Replaces zlib's gzip header with one that has a CRC (RFC 1952, FHCRC), so that its corruption is detected too. */
const gzipHeader = Buffer.from('1f8b08020000000000ff90c9', 'hex');
const zlibHeaderBytes = 10;

const gzipOptions: ZlibOptions & TransformOptions = {
  // The fastest level, because this runs on a node that is serving clients.
  level: 1,
  chunkSize: 128 * 1024,
  // Above the size of a batch, so that the next one is read while a pool thread compresses the previous one.
  writableHighWaterMark: 1024 * 1024,
};

/** Yields the bytes of the file. If `batches` throws, so does this, and the output has no trailer. */
export async function* writeBackup(content: BackupContent): AsyncGenerator<Buffer, void, undefined> {
  const gzip = createGzip(gzipOptions);
  // An error destroys `gzip`, and the loop below throws it.
  pipeline(uncompressed(content), gzip, () => undefined);
  let isFirst = true;
  for await (const chunk of gzip as AsyncIterable<Buffer>) {
    yield isFirst ? Buffer.concat([gzipHeader, chunk.subarray(zlibHeaderBytes)]) : chunk;
    isFirst = false;
  }
}

async function* uncompressed({ header, batches, leasedKeys }: BackupContent): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  const hashed = (text: string): Buffer => {
    const bytes = Buffer.from(text);
    hash.update(bytes);
    return bytes;
  };
  yield hashed(encodeHeader(header));
  let keys = 0;
  let bytes = 0;
  for await (const batch of batches) {
    let text = '';
    for (const record of batch) {
      text += encodeRecord(record);
      bytes += record.key.length + record.value.length;
    }
    keys += batch.length;
    if (text !== '') yield hashed(text);
  }
  yield hashed(encodeTotals({ keys, bytes, leasedKeys: leasedKeys?.() ?? 0 }));
  yield Buffer.from(encodeChecksum(hash.digest('hex')));
}
