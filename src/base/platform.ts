/** What differs between operating systems. Production needs Linux. macOS and Windows are for development. */

export const isWindows = process.platform === 'win32';

/** Windows has no documented way to sync a directory. NTFS journals its entries, but may lose the newest. */
export const canSyncDirectories = !isWindows;

/** Windows cannot replace an open file. Some of its file systems also keep a deleted file's name until it is closed. */
export const canRemoveOpenFiles = !isWindows;

/** How to open a file only to sync it. Windows needs write access for that. */
export const syncOpenFlags = isWindows ? 'r+' : 'r';

/** On other systems, O_DSYNC may leave data in the disk's cache. They use Node's fdatasync, which flushes it. */
export const syncsByFlag = process.platform === 'linux';

/** RTLD_NODELETE, which `os.constants` lacks. */
export const noDeleteFlag = ({ linux: 0x1000, darwin: 0x80 } as Partial<Record<string, number>>)[process.platform];

/**
 * Equal only for the same file. On Windows, libuv before 1.51 can report different devices for a path and for its
 * descriptor (libuv pull request 4698). An NTFS file number includes a counter of its reuses, so it is enough.
 */
export function fileIdentity({ dev, ino }: { readonly dev: bigint; readonly ino: bigint }): string {
  return isWindows ? String(ino) : `${dev}:${ino}`;
}

const inUseCodes: readonly unknown[] = ['EPERM', 'EBUSY'];
const inUseTimeoutMs = 2000;
const inUsePauseMs = 2;

/**
 * Windows refuses to replace a file while a reader or a virus scanner has it open, and to open one that is being
 * replaced or deleted. There, this blocks the thread and repeats `work` for a short time. Elsewhere it runs it once.
 */
export function retryWhileInUse<Result>(work: () => Result): Result {
  if (!isWindows) return work();
  const deadlineMs = performance.now() + inUseTimeoutMs;
  for (;;) {
    try {
      return work();
    } catch (error) {
      if (!inUseCodes.includes((error as NodeJS.ErrnoException).code) || performance.now() > deadlineMs) throw error;
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, inUsePauseMs);
  }
}

/** Makes `word` one argument of a command that is printed for the user. */
export function shellQuote(word: string): string {
  if (!isWindows) return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
  if (/^[\w+=:./\\-]+$/.test(word)) return word;
  // Double quotes suit cmd.exe too. Where either shell would expand something in them, the form is PowerShell's.
  return /["“”„$`%!]|\\$/.test(word) ? `'${word.replaceAll(/['‘’‚‛]/g, '$&$&')}'` : `"${word}"`;
}

/** The command with which the user ends a process at once. */
export function killCommand(pid: number | undefined): string {
  return isWindows ? `taskkill /F /PID ${String(pid)}` : `kill -9 ${String(pid)}`;
}
