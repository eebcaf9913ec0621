/** The measurements that storage and snapshot transfer report for `/metrics`. */

/** Told of each synced batch of a database. */
export interface StorageMeter {
  /** A batch begins to be written. Returns what to call once it is durable. */
  batchBegun(database: 'log' | 'state', batch: { readonly items: number; readonly bytes: number }): () => void;
}

export interface SnapshotReadings {
  readonly sending: number;
  readonly receiving: number;
  /** Outgoing transfers that keep failing. */
  readonly failing: number;
  readonly sentBytes: number;
  /** Transfers that came to an end, by what came of them. */
  readonly ended: Readonly<Record<string, number>>;
  /** States that replicas here took over. */
  readonly installed: number;
}
