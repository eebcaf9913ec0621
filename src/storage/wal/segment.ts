/**
 * A file of the write-ahead log, `<number>-<salt>.wal`, both in hexadecimal. Numbers grow by one. The salt is part of its frames' checksums, so that nothing is taken for one of them that the
 * file held before it was used again.
 */
import fs from 'node:fs';
import path from 'node:path';
import { StorageDamage } from '../damage.ts';

export interface SegmentName {
  readonly number: number;
  readonly salt: number;
}

const namePattern = /^(?<number>[0-9a-f]{8})-(?<salt>[0-9a-f]{8})\.wal$/;

/** As its number is stored for each record. */
export const segmentNumberMax = 0xffff_ffff;

export function segmentFileName({ number, salt }: SegmentName): string {
  return `${[number, salt].map((part) => part.toString(16).padStart(8, '0')).join('-')}.wal`;
}

/** Undefined for files that are none. */
export function parseSegmentName(fileName: string): SegmentName | undefined {
  const { number, salt } = namePattern.exec(fileName)?.groups ?? {};
  if (number === undefined || salt === undefined) return undefined;
  return { number: Number.parseInt(number, 16), salt: Number.parseInt(salt, 16) };
}

/** Read descriptors kept open per process, however long the log is. */
const openSegmentsMax = 16;
/** In the order they were opened. Reads are synchronous, so any of them can be closed between two reads. */
const openSegments = new Set<Segment>();

/** What is known of a segment while the log is open, and what is read of it. */
export class Segment implements SegmentName {
  readonly number: number;
  readonly salt: number;
  readonly path: string;
  /** The file's length: what it takes on the disk. */
  fileBytes: number;
  /** Of records that no later one has replaced or deleted. */
  aliveBytes = 0;
  /** What it holds, as long as it is in memory: that is so of the newest two. */
  memory: Buffer | undefined;
  #file: number | undefined;

  constructor(directory: string, name: SegmentName, fileBytes: number) {
    this.number = name.number;
    this.salt = name.salt;
    this.path = path.join(directory, segmentFileName(name));
    this.fileBytes = fileBytes;
  }

  /** A copy. Throws a StorageDamage where the file has ended. */
  read(at: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    if (this.memory !== undefined) {
      this.memory.copy(bytes, 0, at, at + length);
      return bytes;
    }
    this.#file ??= this.#open();
    const read = fs.readSync(this.#file, bytes, 0, length, at);
    if (read < length) throw new StorageDamage(`${this.path} is truncated at byte ${at + read}`);
    return bytes;
  }

  /** It is read no more, unless it is opened again by that. */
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
