import type { PartitionId } from '../../core/ports/ids.ts';
import type { StorageCorruption } from '../corruption.ts';
import type { DatabaseSnapshot } from '../database.ts';

/** Options of every reader that is built on a snapshot of the state database. */
export interface SnapshotReaderOptions {
  readonly snapshot: DatabaseSnapshot;
  readonly partition: PartitionId;
  /** Called once, on close. `closed` resolves when the database snapshot has been released. */
  readonly onClose: (closed: Promise<void>) => void;
  /** Called in addition to rejecting the read, because the reader may treat that as an ordinary failure. */
  readonly onCorruption: (error: StorageCorruption) => void;
}
