/**
 * - `unavailable`: the directory or bucket cannot be used now, for example because it is full or unreachable.
 * - `refused`: it will not work until its address, permissions or credentials are corrected.
 * - `corrupt`: a file is missing, truncated, altered or of another archive.
 * - `no_point`: the archive has nothing to restore for that time.
 * - `choose_cluster`: the archive holds several clusters, or not the one that was named.
 */
export type ArchiveErrorCode = 'unavailable' | 'refused' | 'corrupt' | 'no_point' | 'choose_cluster';

/** The message is for the user, and names the archive or its file. */
export class ArchiveError extends Error {
  override readonly name = 'ArchiveError';
  readonly code: ArchiveErrorCode;
  /** With `corrupt`: the name of the file in its cluster's folder. */
  readonly file: string | undefined;

  constructor(code: ArchiveErrorCode, message: string, details: { file?: string | undefined; cause?: unknown } = {}) {
    super(message, details.cause === undefined ? {} : { cause: details.cause });
    this.code = code;
    this.file = details.file;
  }
}

export function isCorrupt(error: unknown): error is ArchiveError & { readonly file: string } {
  return error instanceof ArchiveError && error.code === 'corrupt' && error.file !== undefined;
}

/** For `catch`: returns the error of a corrupt file, and throws any other. */
export function ifCorrupt(error: unknown): ArchiveError & { readonly file: string } {
  if (isCorrupt(error)) return error;
  throw error;
}
