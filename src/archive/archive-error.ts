/**
 * - `unavailable`: the directory or bucket cannot be used now, for example because it is full or unreachable.
 * - `refused`: it will not work until its address, permissions or credentials are corrected.
 * - `corrupt`: a file is missing, truncated, altered or of another archive.
 * - `no_point`: the archive has nothing to restore for that time, or cannot tell the state at it.
 * - `choose_cluster`: the archive holds several clusters, or not the one that was named.
 */
export type ArchiveErrorCode = 'unavailable' | 'refused' | 'corrupt' | 'no_point' | 'choose_cluster';

/** The message is for the user, and names the archive or its file. */
export class ArchiveError extends Error {
  override readonly name = 'ArchiveError';
  readonly code: ArchiveErrorCode;
  /** With `corrupt`, or a read that was `refused`: the name of the file in its cluster's folder. */
  readonly file: string | undefined;

  constructor(code: ArchiveErrorCode, message: string, details: { file?: string | undefined; cause?: unknown } = {}) {
    super(message, details.cause === undefined ? {} : { cause: details.cause });
    this.code = code;
    this.file = details.file;
  }
}

/** Whether one file is missing, corrupt or refused, as in cold storage. The others may still serve. */
export function isUnreadable(error: unknown): error is ArchiveError & { readonly file: string } {
  return error instanceof ArchiveError && error.file !== undefined;
}

/** For `catch`: returns the error of an unreadable file, and throws any other. */
export function ifUnreadable(error: unknown): ArchiveError & { readonly file: string } {
  if (isUnreadable(error)) return error;
  throw error;
}

/** For `catch`, where the result does not need the file: returns any error of the archive, and throws any other. */
export function ifArchiveError(error: unknown): ArchiveError {
  if (error instanceof ArchiveError) return error;
  throw error;
}

/** Whether the directory or bucket has no space, or has reached a quota. */
export function isOutOfSpace(error: unknown): boolean {
  if (!(error instanceof ArchiveError)) return false;
  const { code, name } = Object(error.cause) as Partial<NodeJS.ErrnoException>;
  return code === 'ENOSPC' || code === 'EDQUOT' || /QuotaExceeded|StorageFull|InsufficientStorage/.test(name ?? '');
}
