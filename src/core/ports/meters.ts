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
