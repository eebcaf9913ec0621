/** Makes a file or pipe readable several times, because import checks all of it before it writes. */
import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { InputError } from './input-error.ts';

const chunkBytes = 64 * 1024;

const reasons: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EACCES: 'permission denied',
  EISDIR: 'it is a directory',
  ENOSPC: 'the disk is full',
};

export class InputFile {
  /** Undefined for a pipe. */
  readonly bytes: number | undefined;
  readonly #handle: FileHandle;
  readonly #pipe: Readable | undefined;
  readonly #chunks: AsyncIterator<Buffer> | undefined;
  /** The size of a file when it was opened, or how much of a pipe has been copied. */
  #readableBytes: number;
  #copying: Promise<boolean> | undefined;

  private constructor(handle: FileHandle, source: number | Readable) {
    const isFile = typeof source === 'number';
    this.bytes = isFile ? source : undefined;
    this.#handle = handle;
    this.#pipe = isFile ? undefined : source;
    this.#chunks = this.#pipe?.[Symbol.asyncIterator]();
    this.#readableBytes = this.bytes ?? 0;
  }

  /**
   * `-` is standard input. Anything but a regular file is copied to disk as it is read, so that wrong input is refused
   * before it fills the disk. Throws an `InputError`.
   */
  static async open(path: string): Promise<InputFile> {
    if (path === '-') return new InputFile(await openCopy(), process.stdin);
    const handle = await open(path).catch(cannotRead);
    const stats = await handle.stat().catch(cannotRead);
    if (stats.isFile()) return new InputFile(handle, stats.size);
    return new InputFile(await openCopy(), handle.createReadStream());
  }

  /** Stops at the size that a file had when it was opened, so that nothing unchecked is imported. */
  async *read(onRead?: (bytes: number) => void): AsyncGenerator<Buffer> {
    for (let position = 0; await this.#hasByteAt(position);) {
      const buffer = Buffer.allocUnsafe(Math.min(chunkBytes, this.#readableBytes - position));
      const { bytesRead } = await this.#handle.read({ buffer, position }).catch(cannotRead);
      if (bytesRead === 0) throw new InputError('The file shrank while it was being read.');
      position += bytesRead;
      onRead?.(bytesRead);
      yield buffer.subarray(0, bytesRead);
    }
  }

  close(): Promise<void> {
    this.#pipe?.destroy();
    return this.#handle.close();
  }

  /** An abandoned pass may still be reading ahead, so all passes share the copy in flight, and its failure. */
  async #hasByteAt(position: number): Promise<boolean> {
    while (position >= this.#readableBytes) {
      this.#copying ??= this.#copyChunk();
      if (!(await this.#copying)) return false;
    }
    return true;
  }

  /** Resolves to false at the end of the input. */
  async #copyChunk(): Promise<boolean> {
    const next = await this.#chunks?.next().catch(cannotRead);
    if (next === undefined || next.done === true) return false;
    await this.#handle.appendFile(next.value).catch(cannotCopy);
    this.#readableBytes += next.value.length;
    this.#copying = undefined;
    return true;
  }
}

/** The copy is private and has no name, so it disappears however the process ends. */
async function openCopy(): Promise<FileHandle> {
  const path = join(tmpdir(), `flotilla-import-${randomUUID()}`);
  const handle = await open(path, 'wx+', 0o600).catch(cannotCopy);
  await unlink(path).catch(cannotCopy);
  return handle;
}

function cannotRead(error: unknown): never {
  return fail(error, (reason) => `Cannot read it: ${reason}.`);
}

function cannotCopy(error: unknown): never {
  return fail(error, (reason) => `Cannot copy it to ${tmpdir()}: ${reason}. Set TMPDIR, or import from a file.`);
}

function fail(error: unknown, describe: (reason: string) => string): never {
  const { code } = error as NodeJS.ErrnoException;
  throw code === undefined ? error : new InputError(describe(reasons[code] ?? code));
}
