import type { PartitionId } from '../core/ports/ids.ts';

/**
 * What was acknowledged and is not there any more, or not as it was written: a record whose checksum does not cover what
 * was read, a gap in a chain, files that end short of what was promised. It is never repaired and never retried here:
 * the node says which record it was, and stops.
 */
export class StorageDamage extends Error {
  override readonly name = 'StorageDamage';
  /** The group whose record it is; undefined for what concerns the whole node. */
  readonly partition: PartitionId | undefined;

  constructor(message: string, partition?: PartitionId, options?: ErrorOptions) {
    super(message, options);
    this.partition = partition;
  }
}

/** Of a bad sector, and of a file that somebody removed. What else keeps a file from being read, as too many that are open, may pass. */
const lossCodes: readonly unknown[] = ['EIO', 'ENOENT'];

/** What it means that `file` could not be read: a StorageDamage where its content is lost, else the error as it is. */
export function readFailure(file: string, error: unknown): unknown {
  if (!(error instanceof Error && 'code' in error && lossCodes.includes(error.code))) return error;
  return new StorageDamage(`${file} can't be read: ${error.message}`, undefined, { cause: error });
}

/**
 * What a peer sent of a snapshot is not what the peer read: refused before anything of it is staged. Nothing of this node is in
 * doubt; the transfer starts over.
 */
export class SnapshotDamage extends Error {
  override readonly name = 'SnapshotDamage';
}
