/** An archive in a directory, which only its owner can read. */
import { randomBytes } from 'node:crypto';
import { mkdir, open, readdir, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { syncDirectoryAsync } from '../../base/sync-directory.ts';
import { ArchiveError } from '../archive-error.ts';
import type { FileStore, ListedFile } from './file-store.ts';

const partialName = /^\.flotilla-[0-9a-f]{16}\.partial$/;
/** A backup that writes nothing for this long has failed. */
const abandonedAfterMs = 10 * 60_000;
const permanentCodes: readonly unknown[] = ['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EEXIST', 'ENAMETOOLONG'];

export class DirectoryStore implements FileStore {
  /** A hung network file system must not occupy all of libuv's threads, which an embedded store needs too. */
  readonly concurrency = 1;
  readonly #given: string;
  readonly #root: string;
  /** Begins the names of its own partial files, which a wrong clock must not take for leftovers. */
  readonly #ownPrefix = `.flotilla-${randomBytes(4).toString('hex')}`;

  constructor(directory: string) {
    this.#given = directory;
    this.#root = resolve(directory);
  }

  describe(path: string): string {
    return join(this.#given, path);
  }

  folders(): Promise<readonly string[]> {
    return this.list('');
  }

  async list(folder: string): Promise<readonly string[]> {
    return (await this.#unlessAbsent('read', folder, readdir(join(this.#root, folder)))) ?? [];
  }

  async listFrom(folder: string, first: string): Promise<readonly ListedFile[]> {
    const files: ListedFile[] = [];
    for (const name of await this.list(folder)) {
      if (name < first) continue;
      const stats = await this.#unlessAbsent('read', folder, stat(join(this.#root, folder, name)));
      if (stats !== undefined) files.push({ name, bytes: stats.size, storedAtMs: stats.mtimeMs });
    }
    return files;
  }

  async read(path: string): Promise<AsyncIterable<Uint8Array> | undefined> {
    const handle = await this.#unlessAbsent('read', path, open(join(this.#root, path)));
    return handle && this.#chunksOf(handle, path);
  }

  async write(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const target = join(this.#root, path);
    const folder = dirname(target);
    const partial = join(folder, `${this.#ownPrefix}${randomBytes(4).toString('hex')}.partial`);
    const writing = <Result>(step: Promise<Result>): Promise<Result> =>
      step.catch((error: unknown) => this.#fail('write to', dirname(path), error));
    await writing(createDurably(folder));
    const handle = await writing(open(partial, 'wx', 0o600));
    try {
      for await (const chunk of chunks) await writing(handle.writeFile(chunk));
      await writing(handle.sync());
      await writing(handle.close());
      await writing(rename(partial, target));
    } catch (error) {
      await handle.close().catch(() => undefined);
      await rm(partial, { force: true }).catch(() => undefined);
      throw error;
    }
    await writing(syncDirectoryAsync(folder));
  }

  async remove(path: string): Promise<void> {
    await this.#unlessAbsent('delete', path, rm(join(this.#root, path)));
  }

  async removeLeftovers(folder: string): Promise<void> {
    for (const name of await this.list(folder)) {
      if (!partialName.test(name) || name.startsWith(this.#ownPrefix)) continue;
      const stats = await this.#unlessAbsent('read', folder, stat(join(this.#root, folder, name)));
      if (stats !== undefined && Math.abs(Date.now() - stats.mtimeMs) > abandonedAfterMs)
        await this.remove(`${folder}/${name}`);
    }
  }

  close(): void {}

  async *#chunksOf(handle: FileHandle, path: string): AsyncGenerator<Uint8Array> {
    try {
      yield* handle.createReadStream({ autoClose: false });
    } catch (error) {
      this.#fail('read', path, error);
    } finally {
      await handle.close();
    }
  }

  async #unlessAbsent<Result>(action: string, path: string, step: Promise<Result>): Promise<Result | undefined> {
    try {
      return await step;
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : this.#fail(action, path, error);
    }
  }

  #fail(action: string, path: string, cause: unknown): never {
    const { code, errno } = cause as NodeJS.ErrnoException;
    if (errno === undefined) throw cause;
    const message = `Cannot ${action} ${this.describe(path)}: ${getSystemErrorMap().get(errno)?.[1] ?? String(code)}.`;
    throw new ArchiveError(permanentCodes.includes(code) ? 'refused' : 'unavailable', message, { cause });
  }
}

/** Node's recursive `mkdir` never returns below some paths that cannot be created, such as those in /proc. */
async function createDurably(directory: string): Promise<void> {
  if ((await stat(directory).catch(() => undefined))?.isDirectory() === true) return;
  const parent = dirname(directory);
  if (parent !== directory) await createDurably(parent);
  await mkdir(directory, { mode: 0o700 }).catch(async (error: unknown) => {
    // Another write may have created it meanwhile.
    if ((await stat(directory).catch(() => undefined))?.isDirectory() !== true) throw error;
  });
  await syncDirectoryAsync(parent);
}
