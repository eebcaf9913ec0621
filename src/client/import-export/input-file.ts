/** Makes a file or pipe readable several times, because import checks all of it before it writes. */
import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { InputError } from './input-error.ts';

const chunkBytes = 64 * 1024;

const reasons: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EACCES: 'permission denied',
  EISDIR: 'it is a directory',
  ENOSPC: 'the disk is full',
};

export class InputFile {
  readonly bytes: number;
  readonly #handle: FileHandle;

  private constructor(handle: FileHandle, bytes: number) {
    this.#handle = handle;
    this.bytes = bytes;
  }

  /** `-` is standard input. Anything but a regular file is first copied to disk. Throws an `InputError`. */
  static async open(path: string): Promise<InputFile> {
    try {
      const source = path === '-' ? undefined : await open(path);
      const isFile = source !== undefined && (await source.stat()).isFile();
      const handle = isFile ? source : await spool(source?.createReadStream() ?? process.stdin);
      return new InputFile(handle, (await handle.stat()).size);
    } catch (error) {
      return fail(error, (reason) => `Cannot read it: ${reason}.`);
    }
  }

  /** Stops at the size that the file had when it was opened, so that nothing unchecked is imported. */
  async *read(onRead?: (bytes: number) => void): AsyncGenerator<Buffer> {
    for (let position = 0; position < this.bytes;) {
      const buffer = Buffer.allocUnsafe(Math.min(chunkBytes, this.bytes - position));
      const { bytesRead } = await this.#handle
        .read({ buffer, position })
        .catch((error: unknown) => fail(error, (reason) => `Cannot read it: ${reason}.`));
      if (bytesRead === 0) throw new InputError('The file shrank while it was being read.');
      position += bytesRead;
      onRead?.(bytesRead);
      yield buffer.subarray(0, bytesRead);
    }
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}

/** The copy is private and has no name, so it disappears however the process ends. */
async function spool(chunks: AsyncIterable<Buffer>): Promise<FileHandle> {
  const failed = (error: unknown): never =>
    fail(error, (reason) => `Cannot copy it to ${tmpdir()}: ${reason}. Set TMPDIR, or import from a file.`);
  const path = join(tmpdir(), `flotilla-import-${randomUUID()}`);
  const handle = await open(path, 'wx+', 0o600).catch(failed);
  try {
    await unlink(path);
    for await (const chunk of chunks) await handle.appendFile(chunk).catch(failed);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

function fail(error: unknown, describe: (reason: string) => string): never {
  const { code } = error as NodeJS.ErrnoException;
  throw code === undefined ? error : new InputError(describe(reasons[code] ?? code));
}
