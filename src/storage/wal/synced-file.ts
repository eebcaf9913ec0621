/**
 * A file whose writes are durable on completion. It uses O_DSYNC and O_DIRECT on preallocated blocks, so a write is one
 * system call that touches only its data. A separate fsync would be a second call, and a growing file would also have
 * to persist its size and block map.
 */
import fs from 'node:fs';
import { constants } from 'node:os';
import { syncsByFlag } from '../../base/platform.ts';
import { PinnedFile } from '../directory/pinned-file.ts';
import { releaseAlignedMemory, acquireAlignedMemory } from './aligned-memory.ts';
import { blockBytes } from './frames.ts';
import { giveToOwner } from '../directory/ownership.ts';

/** Preallocation doubles its step each time. It stops if a step exceeds the time limit: a slow disk gains nothing. */
const preallocateBytesMin = 16 * 1024;
const preallocateBytesMax = 1024 * 1024;
const preallocateMsMax = 10;

export interface SyncedFileOptions {
  readonly path: string;
  /** False only in tests that demonstrate the loss without it. */
  readonly sync: boolean;
  /** Preallocation stops here. Like all offsets and lengths in this file, it is a multiple of the block size. */
  readonly preallocateEnd: number;
}

export class SyncedFile {
  readonly pinned: PinnedFile;
  readonly #file: number;
  readonly #options: SyncedFileOptions;
  /** The file has been written up to here, with data or zeros. */
  #length: number;
  #preallocating: Promise<void> | undefined;
  /** The size of the next preallocation step. 0 once preallocation has stopped. */
  #stepBytes = preallocateBytesMin;
  #preallocationFailure: { readonly error: unknown } | undefined;

  private constructor(file: number, options: SyncedFileOptions) {
    this.#file = file;
    this.#options = options;
    const stats = fs.fstatSync(file, { bigint: true });
    this.pinned = new PinnedFile(options.path, stats);
    this.#length = Number(stats.size);
  }

  /** Opens or creates the file. Zeroes its first block, which tests whether direct I/O works. */
  static async open(options: SyncedFileOptions): Promise<SyncedFile> {
    const { O_RDWR, O_CREAT, O_DSYNC, O_DIRECT } = fs.constants;
    const plain = O_RDWR | O_CREAT | (options.sync && syncsByFlag ? O_DSYNC : 0);
    if (options.sync) {
      // Some file systems reject O_DIRECT at open, others at the first write. Where it is undefined, it has no effect.
      const file = await openWith(plain | O_DIRECT, options).catch((error: unknown) => {
        if (!isRefused(error)) throw error;
      });
      if (file !== undefined) return file;
    }
    return openWith(plain, options);

    async function openWith(flags: number, { path }: SyncedFileOptions): Promise<SyncedFile> {
      const file = new SyncedFile(fs.openSync(path, flags, 0o600), options);
      giveToOwner(path);
      try {
        await file.#writeZeros(0, blockBytes);
        return file;
      } catch (error) {
        await file.close();
        throw error;
      }
    }
  }

  /** Writes bytes[from, to) at offset `from`. Resolves once durable. After a rejection that range is undefined. */
  write(bytes: Buffer, from: number, to: number): Promise<void> {
    // Wait for a preallocation of the same range, whose zeros could otherwise overwrite this data.
    const zeroing = to > this.#length ? this.#preallocating : undefined;
    const written =
      zeroing === undefined ? this.#write(bytes, from, to) : zeroing.then(() => this.#write(bytes, from, to));
    return written.then(() => {
      if (this.#preallocationFailure !== undefined) throw this.#preallocationFailure.error;
      this.#length = Math.max(this.#length, to);
      const canGrow = this.#length < this.#options.preallocateEnd;
      if (canGrow && this.#length - to < this.#stepBytes / 2) this.#preallocating ??= this.#preallocate();
    });
  }

  /** Call after the last write. Rejects if a preallocation has failed, or if the file has been removed or replaced. */
  async finish(): Promise<void> {
    await this.#preallocating;
    if (this.#preallocationFailure !== undefined) throw this.#preallocationFailure.error;
    await this.pinned.check();
  }

  async close(): Promise<void> {
    await this.#preallocating;
    fs.closeSync(this.#file);
  }

  /**
   * Never rejects. A lack of space only ends preallocation, since the next write may still fit. Any other error is kept
   * for that write, because the system need not report it twice.
   */
  async #preallocate(): Promise<void> {
    const startedAt = performance.now();
    try {
      await this.#lengthen(this.#stepBytes);
      const isQuick = performance.now() - startedAt <= preallocateMsMax;
      this.#stepBytes = isQuick ? Math.min(2 * this.#stepBytes, preallocateBytesMax) : 0;
    } catch (error) {
      this.#stepBytes = 0;
      if (!lacksSpace(error)) this.#preallocationFailure = { error };
    } finally {
      this.#preallocating = undefined;
    }
  }

  async #lengthen(bytes: number): Promise<void> {
    const to = Math.min(this.#options.preallocateEnd, this.#length + bytes);
    if (to > this.#length) await this.#writeZeros(this.#length, to);
  }

  async #writeZeros(from: number, to: number): Promise<void> {
    const zeros = acquireAlignedMemory(preallocateBytesMax).fill(0);
    try {
      await this.#write(zeros, 0, to - from, from);
      this.#length = Math.max(this.#length, to);
    } finally {
      releaseAlignedMemory(zeros);
    }
  }

  /**
   * Writes on a pool thread. The main thread and io_uring are slower, and polling occupies a core. Uses callbacks,
   * because several promises per log batch add measurably to the cost of a put.
   */
  #write(bytes: Buffer, from: number, to: number, position = from): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.write(this.#file, bytes, from, to - from, position, (error, count) => {
        if (error !== null) reject(error);
        else if (count < to - from) resolve(this.#write(bytes, from + count, to, position + count));
        else if (this.#options.sync && !syncsByFlag)
          fs.fdatasync(this.#file, (failure) => (failure ? reject(failure) : resolve()));
        else resolve();
      });
    });
  }
}

function isRefused(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'EINVAL';
}

/** Node has no code for EDQUOT, only its number. */
function lacksSpace(error: unknown): boolean {
  const { code, errno } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EFBIG' || errno === -constants.errno.EDQUOT;
}
