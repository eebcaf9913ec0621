import type { PartitionId } from '../core/ports/ids.ts';

/**
 * Acknowledged data is missing or has changed: a checksum mismatch, a gap in a chain, or a truncated file. Storage
 * never repairs or retries it. The node reports the record and quarantines the replica or the data directory.
 */
export class StorageCorruption extends Error {
  override readonly name = 'StorageCorruption';
  /** The group that owns the record. Undefined if the corruption affects the whole node. */
  readonly partition: PartitionId | undefined;

  constructor(message: string, partition?: PartitionId, options?: ErrorOptions) {
    super(message, options);
    this.partition = partition;
  }
}

/** A bad sector and a deleted file. Other read errors, such as too many open files, may be transient. */
const lossCodes: readonly unknown[] = ['EIO', 'ENOENT'];

/** Turns a failed read of `file` into a StorageCorruption if its content is lost. Returns other errors unchanged. */
export function readFailure(file: string, error: unknown): unknown {
  if (!(error instanceof Error && 'code' in error && lossCodes.includes(error.code))) return error;
  return new StorageCorruption(`${file} can't be read: ${error.message}`, undefined, { cause: error });
}

/** A peer's snapshot data failed verification. This node's own data is not suspect, and the transfer restarts. */
export class SnapshotCorruption extends Error {
  override readonly name = 'SnapshotCorruption';
}
