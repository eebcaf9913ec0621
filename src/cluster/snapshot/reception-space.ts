/** The disk space that one incoming snapshot needs, as it begins and before each chunk. */
import type { StorageConfig } from '../../config/config.ts';
import { copyBytesOf, flushBytesOf, plainBytesOf } from './copy-size.ts';
import type { SnapshotBegin } from './snapshot-messages.ts';

export type ReceiverStorage = Pick<StorageConfig, 'compression' | 'writeBufferBytes'>;

export class ReceptionSpace {
  readonly #copyBytes: number;
  readonly #valueBytes: number;
  /** The size in a table of a byte that arrives, from 0 to 1. */
  readonly #tableShare: number;
  readonly #memtableBytes: number;
  /** What the last chunk needed, if it was refused. */
  #refusedBytes = 0;

  constructor({ machineState, diskSize }: SnapshotBegin, { compression, writeBufferBytes }: ReceiverStorage) {
    this.#copyBytes = copyBytesOf(machineState, diskSize, compression);
    this.#valueBytes = machineState.bytes;
    this.#tableShare = machineState.keys === 0 ? 1 : this.#copyBytes / plainBytesOf(machineState);
    this.#memtableBytes = writeBufferBytes;
  }

  toBegin(): number {
    return this.#copyBytes + flushBytesOf(this.#copyBytes, this.#memtableBytes);
  }

  /**
   * A transfer whose estimate was too low must not resume only to be refused again, because that would keep it from
   * expiring, and its records would then hold the last free space for good.
   */
  toResume(stagedBytes: number): number {
    return Math.max(this.outstanding(stagedBytes), this.#refusedBytes);
  }

  /** A chunk is logged without compression, and may be the one that fills the memtable. */
  toStage(stagedBytes: number, chunkBytes: number): number {
    return chunkBytes + this.#tableShare * flushBytesOf(stagedBytes + chunkBytes, this.#memtableBytes);
  }

  /** Call it for each chunk, with 0 if it was accepted. */
  refused(bytes: number): void {
    this.#refusedBytes = bytes;
  }

  received(stagedBytes: number): number {
    return Math.round(this.#copyBytes * Math.min(1, stagedBytes / Math.max(1, this.#valueBytes)));
  }

  outstanding(stagedBytes: number): number {
    return this.#copyBytes - this.received(stagedBytes);
  }
}
