/** A file that appears under its name only once it is complete and durable. */
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { open, realpath, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { syncDirectoryAsync } from '../../base/sync-directory.ts';
import { interruptSignals } from './hang-up.ts';

export type Write = (chunk: Uint8Array) => Promise<void>;

/** Whether the path is a pipe or a device, which must be written to and not replaced. */
export async function isStream(path: string): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined);
  return stats !== undefined && !stats.isFile();
}

/** Writes to a pipe or device. Rejects with EISDIR for a directory. */
export async function writeStream<Result>(path: string, fill: (write: Write) => Promise<Result>): Promise<Result> {
  return closing(await open(path, 'w'), (handle) => fill((chunk) => handle.writeFile(chunk)));
}

/**
 * Writes a temporary file that only its owner can read, and renames it if `fill` succeeds. After a failure or a stop
 * signal, the temporary file is gone and an existing file is unchanged. A symbolic link is followed.
 */
export async function writeAtomically<Result>(path: string, fill: (write: Write) => Promise<Result>): Promise<Result> {
  const target = await realpath(path).catch(() => path);
  const directory = dirname(target);
  // Hidden, so that a pattern for the finished files does not match it.
  const temporary = join(directory, `.${basename(target).slice(0, 50)}.${randomBytes(4).toString('hex')}.partial`);
  return removedAtSignal(temporary, async () => {
    try {
      const result = await closing(await open(temporary, 'wx', 0o600), async (handle) => {
        const filled = await fill((chunk) => handle.writeFile(chunk));
        await handle.sync();
        return filled;
      });
      await rename(temporary, target);
      await syncDirectoryAsync(directory);
      return result;
    } catch (error) {
      await rm(temporary, { force: true }).catch(() => undefined);
      throw error;
    }
  });
}

/** Calls may be nested, and the first listener ends the process, so one listener deletes the paths of all. */
const pathsToRemove = new Set<string>();

/** If a stop signal ends the process during `work`, the file or directory is deleted first. */
export async function removedAtSignal<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  if (pathsToRemove.size === 0) for (const signal of interruptSignals) process.once(signal, removeAndStop);
  pathsToRemove.add(path);
  try {
    return await work();
  } finally {
    pathsToRemove.delete(path);
    if (pathsToRemove.size === 0) for (const signal of interruptSignals) process.off(signal, removeAndStop);
  }
}

function removeAndStop(signal: NodeJS.Signals): void {
  for (const path of pathsToRemove) rmSync(path, { force: true, recursive: true, maxRetries: 3 });
  // The listener has been removed, so this ends the process. Only process 1 in a container survives it.
  process.kill(process.pid, signal);
  process.exit(1);
}

async function closing<Result>(handle: FileHandle, use: (handle: FileHandle) => Promise<Result>): Promise<Result> {
  try {
    return await use(handle);
  } finally {
    await handle.close();
  }
}
