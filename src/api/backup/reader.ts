/** Reads and verifies a backup file as a stream. Memory is bounded by the longest line, whatever it holds. */
import { createHash } from 'node:crypto';
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import { BackupError, corrupt, onlyAnIncrement, truncated } from './backup-error.ts';
import { decompress, type ByteSource } from './decompress.ts';
import {
  decodeChange,
  decodeHeader,
  decodeRecord,
  decodeTotals,
  encodeChecksum,
  formatName,
  formatVersion,
  headerBytesMax,
  incrementFormatName,
  lineBytesMax,
  lineValuesMax,
  type BackupHeader,
  type BackupRecord,
  type BackupTotals,
} from './format.ts';
import { LineShape } from './line-shape.ts';

/** Reading waits for a returned promise, and stops with any error that a callback throws. */
export interface BackupVisitor {
  readonly onHeader?: (header: BackupHeader) => void | Promise<void>;
  /** Receives a few hundred KiB at a time. The records may be kept. */
  readonly onRecords?: (records: BackupRecord[]) => void | Promise<void>;
  /** Receives the length so far of a record's line that is being buffered, and so can refuse it early. */
  readonly onPartialLine?: (bytes: number) => void;
}

export interface BackupSummary extends BackupTotals {
  readonly header: BackupHeader;
  /** In hex. Two files with the same checksum have the same content. */
  readonly sha256: string;
  /** For checking a target cluster's limits before a restore. */
  readonly largest: { readonly keyBytes: number; readonly valueBytes: number; readonly contentTypeBytes: number };
}

/**
 * Resolves only if the whole file is intact, and otherwise rejects with a `BackupError` or the source's own error.
 *
 * Safety: the checksum is at the end, so whatever the visitor received is unverified until this resolves.
 */
export async function readBackup(source: ByteSource, visitor: BackupVisitor = {}): Promise<BackupSummary> {
  const file = await openBackup(source, visitor.onPartialLine);
  try {
    if (file.header.since !== undefined) throw onlyAnIncrement();
    await visitor.onHeader?.(file.header);
    for await (const records of file.batches) await visitor.onRecords?.(records);
    return file.summary();
  } finally {
    await file.close();
  }
}

/** A whole backup or an increment, of which the header has been read. */
export interface OpenBackup {
  readonly header: BackupHeader;
  /** Can be read once. It ends only if the whole file is intact, and otherwise throws like `readBackup`. */
  readonly batches: AsyncIterable<BackupRecord[]>;
  /** Call it after the last batch. */
  summary(): BackupSummary;
  /** Releases the source. It is needed only if `batches` is not read. */
  close(): Promise<void>;
}

/** Unlike `readBackup`, this accepts an increment. The header is unverified until the batches have ended. */
export async function openBackup(source: ByteSource, onPartialLine?: (bytes: number) => void): Promise<OpenBackup> {
  const parser = new Parser(onPartialLine);
  async function* parsed(): AsyncGenerator<BackupRecord[], void> {
    for await (const chunk of limited(decompress(source))) {
      const hadHeader = parser.header !== undefined;
      const records = parser.push(chunk);
      // The caller resumes at this step, so the records stay for `batches`.
      if (!hadHeader && parser.header !== undefined) yield [];
      if (records.length > 0) yield records;
    }
    parser.finish();
  }
  const batches = parsed();
  await batches.next();
  const close = async (): Promise<void> => {
    await batches.return();
  };
  return { header: parser.header as BackupHeader, batches, summary: () => parser.finish(), close };
}

/**
 * Safety: the parser measures only the header and the lines that span chunks. A line within one chunk has fewer bytes
 * than it may have values, and none of its nesting is kept.
 */
async function* limited(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += lineValuesMax) yield chunk.subarray(at, at + lineValuesMax);
  }
}

const newline = 0x0a;
const openingBrace = 0x7b;

class Parser {
  header: BackupHeader | undefined;
  #totals: BackupTotals | undefined;
  /** Set once the checksum line has matched. */
  #sha256: string | undefined;
  readonly #hash = createHash('sha256');
  readonly #largest = { keyBytes: 0, valueBytes: 0, contentTypeBytes: 0 };
  #lines = 0;
  #keys = 0;
  #bytes = 0;
  /** The start of a line whose end has not arrived. */
  #partial: Buffer[] = [];
  #partialBytes = 0;
  #partialShape = new LineShape();
  readonly #onPartialLine: BackupVisitor['onPartialLine'];

  constructor(onPartialLine: BackupVisitor['onPartialLine']) {
    this.#onPartialLine = onPartialLine;
  }

  /** Returns the records that the chunk completes. */
  push(chunk: Buffer): BackupRecord[] {
    if (this.#lines === 0 && this.#partialBytes === 0 && chunk[0] !== openingBrace) throw notABackup();
    const records: BackupRecord[] = [];
    const firstEnd = chunk.indexOf(newline) + 1;
    const lastEnd = chunk.lastIndexOf(newline) + 1;
    if (firstEnd > 0) {
      this.#keepPartial(chunk.subarray(0, firstEnd));
      const first = Buffer.concat(this.#partial);
      this.#partial = [];
      this.#partialBytes = 0;
      this.#partialShape = new LineShape();
      this.#parseLines(first, records);
      this.#parseLines(chunk.subarray(firstEnd, lastEnd), records);
    }
    this.#keepPartial(chunk.subarray(lastEnd));
    return records;
  }

  finish(): BackupSummary {
    const { header } = this;
    if (header === undefined && this.#partialBytes === 0) {
      throw new BackupError('truncated', 'The backup is empty. Copy or take it again.');
    }
    const hasName = (name: string): boolean => Buffer.concat(this.#partial).includes(name);
    if (header === undefined && ![formatName, incrementFormatName].some(hasName)) throw notABackup();
    if (header === undefined || this.#totals === undefined || this.#sha256 === undefined) throw truncated();
    return { header, ...this.#totals, sha256: this.#sha256, largest: this.#largest };
  }

  #keepPartial(bytes: Buffer): void {
    if (bytes.length === 0) return;
    if (this.#sha256 !== undefined) throw corrupt('data follows its end');
    this.#partial.push(bytes);
    this.#partialBytes += bytes.length;
    const bytesMax = this.header === undefined ? headerBytesMax : lineBytesMax;
    const excess = this.#partialBytes > bytesMax ? 'is too long' : this.#partialShape.add(bytes);
    if (excess !== undefined) {
      throw this.header === undefined ? notABackup() : corrupt(`line ${this.#lines + 1} ${excess}`);
    }
    if (this.header !== undefined) this.#onPartialLine?.(this.#partialBytes);
  }

  /** `lines` holds whole lines. They are hashed together, which is much faster than one by one. */
  #parseLines(lines: Buffer, records: BackupRecord[]): void {
    let start = 0;
    while (start < lines.length && this.#totals === undefined) {
      const end = lines.indexOf(newline, start) + 1;
      this.#lines += 1;
      this.#parseLine(parseJson(lines.toString('utf8', start, end)), records);
      start = end;
    }
    if (start > 0) this.#hash.update(lines.subarray(0, start));
    if (start < lines.length) this.#checkChecksum(lines.subarray(start));
  }

  #parseLine(fields: Fields, records: BackupRecord[]): void {
    if (this.header === undefined) {
      this.header = parseHeader(fields);
    } else if (fields['end'] === true) {
      this.#totals = decodeTotals(fields);
      if (this.#totals?.keys !== this.#keys || this.#totals.bytes !== this.#bytes) {
        throw corrupt('its records do not add up to its totals');
      }
    } else {
      const record = this.header.since === undefined ? decodeRecord(fields) : decodeChange(fields);
      if (record === undefined) throw corrupt(`line ${this.#lines} is not a valid record`);
      this.#count(record);
      records.push(record);
    }
  }

  #count({ key, value, contentType }: BackupRecord): void {
    const largest = this.#largest;
    this.#keys += 1;
    this.#bytes += key.length + value.length;
    largest.keyBytes = Math.max(largest.keyBytes, key.length);
    largest.valueBytes = Math.max(largest.valueBytes, value.length);
    largest.contentTypeBytes = Math.max(largest.contentTypeBytes, contentType.length);
  }

  /** No checksum covers the last line, so it must match byte for byte. */
  #checkChecksum(rest: Buffer): void {
    if (this.#sha256 !== undefined) throw corrupt('data follows its end');
    const sha256 = this.#hash.digest('hex');
    const expected = Buffer.from(encodeChecksum(sha256));
    if (!expected.equals(rest.subarray(0, expected.length))) throw corrupt('its SHA-256 checksum does not match');
    if (rest.length > expected.length) throw corrupt('data follows its end');
    this.#sha256 = sha256;
  }
}

function parseHeader(fields: Fields): BackupHeader {
  const { format, version } = fields;
  if (format !== formatName && format !== incrementFormatName) throw notABackup();
  if (isCount(version) && version > formatVersion) {
    throw new BackupError(
      'unsupported_version',
      `The backup has format version ${version}, but this program reads only version ${formatVersion}. ` +
        'Use a newer version of Flotilla.',
    );
  }
  const header = version === formatVersion ? decodeHeader(fields) : undefined;
  if (header === undefined) throw corrupt('its header is not valid');
  return header;
}

/** A line that is not a JSON object has no fields, which every decoder refuses. */
function parseJson(line: string): Fields {
  try {
    return fieldsOf(JSON.parse(line));
  } catch {
    return {};
  }
}

function notABackup(): BackupError {
  return new BackupError('not_a_backup', 'This is not a Flotilla backup. Use a file written by "flotilla backup".');
}
