/**
 * A file of the write-ahead log, named `<number>-<salt>.wal` in hexadecimal. Numbers are consecutive. The salt seeds
 * the frame checksums, so the old content of a recycled file does not pass for a frame.
 */
import fs from 'node:fs';
import path from 'node:path';
import { StorageCorruption } from '../corruption.ts';

export interface SegmentName {
  readonly number: number;
  readonly salt: number;
}

const namePattern = /^(?<number>[0-9a-f]{8})-(?<salt>[0-9a-f]{8})\.wal$/;

/** The index stores segment numbers as u32. */
export const segmentNumberMax = 0xffff_ffff;

function segmentFileName({ number, salt }: SegmentName): string {
  return `${[number, salt].map((part) => part.toString(16).padStart(8, '0')).join('-')}.wal`;
}

/** Undefined if the file is not a segment. */
export function parseSegmentName(fileName: string): SegmentName | undefined {
  const { number, salt } = namePattern.exec(fileName)?.groups ?? {};
  if (number === undefined || salt === undefined) return undefined;
  return { number: Number.parseInt(number, 16), salt: Number.parseInt(salt, 16) };
}

/** Read descriptors kept open per process, however long the log is. */
const openSegmentsMax = 16;
/** In the order they were opened. Reads are synchronous, so any of them can be closed between two reads. */
const openSegments = new Set<Segment>();

export class Segment implements SegmentName {
  readonly number: number;
  readonly salt: number;
  readonly path: string;
  /** The space that the file takes on disk. */
  fileBytes: number;
  /** The size of the records that no later record has replaced or deleted. */
  liveBytes = 0;
  /** The segment's content. Only the newest two segments are kept in memory. */
  memory: Buffer | undefined;
  #file: number | undefined;

  constructor(directory: string, name: SegmentName, fileBytes: number) {
    this.number = name.number;
    this.salt = name.salt;
    this.path = path.join(directory, segmentFileName(name));
    this.fileBytes = fileBytes;
  }

  /** Returns a copy. Throws a StorageCorruption if the file is too short. */
  read(at: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    if (this.memory !== undefined) {
      this.memory.copy(bytes, 0, at, at + length);
      return bytes;
    }
    this.#file ??= this.#open();
    const read = fs.readSync(this.#file, bytes, 0, length, at);
    if (read < length) throw new StorageCorruption(`${this.path} is truncated at byte ${at + read}`);
    return bytes;
  }

  /** Releases the descriptor. A later read reopens the file. */
  close(): void {
    if (this.#file !== undefined) fs.closeSync(this.#file);
    this.#file = undefined;
    openSegments.delete(this);
  }

  #open(): number {
    const [oldest] = openSegments;
    if (openSegments.size >= openSegmentsMax) oldest?.close();
    const file = fs.openSync(this.path, 'r');
    openSegments.add(this);
    return file;
  }
}
