import type { PartitionId } from '../../core/ports/ids.ts';
import type { StateReading, StateSnapshot, StateView } from '../../core/ports/storage.ts';
import type { StorageDamage } from '../damage.ts';
import type { StateDatabase, DatabaseSnapshot } from '../database.ts';
import { DurableReading } from '../state/state-reading.ts';
import { OverlaidView, type StagedState } from '../state/state-view.ts';
import { DurableSnapshot } from './state-snapshot.ts';

/** What is made of one moment of the state's database. */
export interface MomentOptions {
  readonly snapshot: DatabaseSnapshot;
  readonly partition: PartitionId;
  /** Told once, of when the database has let go of it. */
  readonly onClose: (closed: Promise<void>) => void;
  /** Told as well as whoever reads: they may take it for something that failed. */
  readonly onDamage: (error: StorageDamage) => void;
}

/** Snapshots and readings of a state: the database is not closed before each of them is. */
export class OpenSnapshots {
  readonly #database: StateDatabase;
  readonly #open = new Set<{ close(): void }>();
  /** Closed, and still held by a read. */
  readonly #closing = new Set<Promise<void>>();

  readonly #onDamage: (error: StorageDamage) => void;

  constructor(database: StateDatabase, onDamage: (error: StorageDamage) => void) {
    this.#database = database;
    this.#onDamage = onDamage;
  }

  open(partition: PartitionId): StateSnapshot {
    return this.#opened(partition, (options) => new DurableSnapshot(options));
  }

  openReading(partition: PartitionId): StateReading {
    return this.#opened(partition, (options) => new DurableReading(options));
  }

  openView(staged: StagedState): StateView {
    return this.#opened(staged.place.partition, (options) => new OverlaidView(options, staged));
  }

  async close(): Promise<void> {
    for (const snapshot of this.#open) snapshot.close();
    await Promise.all(this.#closing);
  }

  #opened<Moment extends { close(): void }>(partition: PartitionId, make: (options: MomentOptions) => Moment): Moment {
    const snapshot = this.#database.snapshot();
    try {
      const opened = make({
        snapshot,
        partition,
        onDamage: this.#onDamage,
        onClose: (closed) => {
          this.#open.delete(opened);
          this.#letGo(closed);
        },
      });
      this.#open.add(opened);
      return opened;
    } catch (error) {
      this.#letGo(snapshot.close());
      throw error;
    }
  }

  #letGo(closed: Promise<void>): void {
    this.#closing.add(closed);
    void closed.then(() => this.#closing.delete(closed));
  }
}
