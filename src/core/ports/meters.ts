/** The measurements that storage and snapshot transfer report for `/metrics`. */

/** Observes each synced batch of a database. */
export interface StorageMeter {
  /** Called when the write starts. Returns a function to call once the batch is durable. */
  batchBegun(database: 'log' | 'state', batch: { readonly items: number; readonly bytes: number }): () => void;
}

export interface SnapshotReadings {
  readonly sending: number;
  readonly receiving: number;
  /** Outgoing transfers that keep failing. */
  readonly failing: number;
  readonly sentBytes: number;
  /** Finished transfers, counted by outcome. */
  readonly ended: Readonly<Record<string, number>>;
  /** Snapshots that local replicas have installed. */
  readonly installed: number;
}

export interface OverdueScrub {
  readonly partition: number;
  /** The time without a scrub. */
  readonly ageMs: number;
  /** `slow`: it advances. `left_out`: it ends without the local replica. `failing`: none of these. */
  readonly cause: 'slow' | 'left_out' | 'failing';
  readonly detail?: string;
}

export interface ScrubReadings {
  readonly everyMs: number;
  /** The oldest first. */
  readonly overdue: readonly OverdueScrub[];
  /** The number of partitions for which no scrub is known to have ended. */
  readonly unscrubbed: number;
}
