/** Separates corruption from errors of the environment when LevelDB fails to open. */
import { StorageCorruption } from '../corruption.ts';
import { DataDirectoryError, unusableError } from '../directory/data-directory.ts';

/**
 * Safety: only evidence about the content of the files counts as corruption. Permissions, a full or read-only disk and
 * descriptor limits tend to affect all nodes at once, so quarantining for them would take every healthy copy offline.
 */
export function openFailure(directory: string, error: unknown): StorageCorruption | DataDirectoryError {
  // classic-level reports LEVEL_DATABASE_NOT_OPEN and keeps the reason in `cause`.
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  if (!(cause instanceof Error)) return unusableError(directory, cause);
  const code = 'code' in cause ? cause.code : undefined;
  if (code === 'LEVEL_LOCKED' && !locksUnsupported.test(cause.message)) {
    return new DataDirectoryError('locked', `data directory ${directory} is in use by another process`, { cause });
  }
  if (code === 'LEVEL_CORRUPTION' || missingFile.test(cause.message)) {
    return new StorageCorruption(`LevelDB can't open ${directory}: ${cause.message}`, undefined, { cause });
  }
  return unusableError(directory, cause);
}

const locksUnsupported = /(No locks available|not implemented|not supported)$/i;
/** The manifest that CURRENT names, or a table that the manifest names. */
const missingFile = /(MANIFEST-\d+|\.ldb|\.sst): No such file or directory$/;

/** Converts corruption that LevelDB itself detects: a block or log file that it cannot parse. */
export function asCorruption(error: unknown): unknown {
  const isCorrupt = error instanceof Error && 'code' in error && error.code === 'LEVEL_CORRUPTION';
  return isCorrupt ? new StorageCorruption(`LevelDB: ${error.message}`, undefined, { cause: error }) : error;
}
