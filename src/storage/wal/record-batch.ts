import { writeU32 } from '../../base/bytes.ts';
import type { DatabaseBatch, SealedBytes } from '../database.ts';
import { checksumBytes } from '../format/sealing.ts';
import { recordHeaderBytes, writeRecordHeader } from './frames.ts';

const firstBytes = 64 * 1024;
/** A buffer that has grown beyond this is not reused. */
const keptBytesMax = 1024 * 1024;

/** A reusable buffer for the records of one batch. */
export class BatchMemory {
  bytes: Buffer = Buffer.allocUnsafeSlow(firstBytes);
  length = 0;

  /** Reserves `bytes` at the end, and returns their offset. */
  take(bytes: number): number {
    const at = this.length;
    this.length += bytes;
    if (this.length > this.bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(this.length, 2 * this.bytes.length));
      larger.set(this.bytes.subarray(0, at));
      this.bytes = larger;
    }
    return at;
  }

  clear(): void {
    this.length = 0;
    if (this.bytes.length > keptBytesMax) this.bytes = Buffer.allocUnsafeSlow(firstBytes);
  }
}

export class RecordBatch implements DatabaseBatch {
  readonly #memory: BatchMemory;
  readonly #write: (memory: BatchMemory) => Promise<void>;

  constructor(memory: BatchMemory, write: (memory: BatchMemory) => Promise<void>) {
    this.#memory = memory;
    this.#write = write;
  }

  put(key: Buffer, value: Buffer): void {
    this.#record(key, value);
  }

  putSealed({ content, keyBytes, checksum }: SealedBytes): void {
    const at = this.#memory.take(recordHeaderBytes + content.length + checksumBytes);
    const { bytes } = this.#memory;
    writeRecordHeader(bytes, at, keyBytes, content.length - keyBytes + checksumBytes);
    bytes.set(content, at + recordHeaderBytes);
    writeU32(bytes, checksum, at + recordHeaderBytes + content.length);
  }

  delete(key: Buffer): void {
    this.#record(key, undefined);
  }

  write(): Promise<void> {
    return this.#write(this.#memory);
  }

  #record(key: Buffer, value: Buffer | undefined): void {
    const at = this.#memory.take(recordHeaderBytes + key.length + (value?.length ?? 0));
    const { bytes } = this.#memory;
    writeRecordHeader(bytes, at, key.length, value?.length);
    bytes.set(key, at + recordHeaderBytes);
    if (value !== undefined) bytes.set(value, at + recordHeaderBytes + key.length);
  }
}
