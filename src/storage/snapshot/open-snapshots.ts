import type { Clock } from '../../base/clock.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { StateReading, StateSnapshot } from '../../core/ports/storage.ts';
import type { StorageCorruption } from '../corruption.ts';
import type { StateDatabase } from '../database.ts';
import { DurableReading } from '../state/state-reading.ts';
import { OverlaidView, type StagedState } from '../state/state-view.ts';
import type { SnapshotReaderOptions } from './reader-options.ts';
import { DurableSnapshot } from './state-snapshot.ts';

/** Tracks the open snapshots, digest readers and views, so that all of them are closed before the database. */
export class OpenSnapshots {
  readonly #database: StateDatabase;
  readonly #after: Clock['after'];
  readonly #open = new Set<{ close(): void }>();
  /** Closed snapshots that a read is still using. */
  readonly #closing = new Set<Promise<void>>();
  readonly #rangeViews = new Set<Promise<undefined>>();
  #isClosing = false;

  readonly #onCorruption: (error: StorageCorruption) => void;

  constructor(database: StateDatabase, after: Clock['after'], onCorruption: (error: StorageCorruption) => void) {
    this.#after = after;
    this.#database = database;
    this.#onCorruption = onCorruption;
  }

  /** The tables that its scans have kept are deleted after it, because they could keep the next copy from fitting. */
  open(partition: PartitionId): StateSnapshot {
    const freeTables = async (): Promise<void> => {
      // A failure of the database also fails its next write, which reports it.
      if (!this.#isClosing) await this.#database.deleteObsolete?.().catch(() => undefined);
    };
    return this.#openReader(partition, (options) => {
      const onClose = (closed: Promise<void>): void => options.onClose(closed.then(freeTables));
      return new DurableSnapshot({ ...options, onClose }, this.#after);
    });
  }

  openReading(partition: PartitionId): StateReading {
    return this.#openReader(partition, (options) => new DurableReading(options));
  }

  openView(staged: StagedState): OverlaidView {
    return this.#openReader(staged.place.partition, (options) => new OverlaidView(options, staged));
  }

  /** Like `openView`, for a view that `rangeViewsClosed` waits for. */
  pinRangeView(staged: StagedState): OverlaidView {
    const { promise: released, resolve } = Promise.withResolvers<undefined>();
    const view = this.#openReader(staged.place.partition, (options) => {
      const onClose = (closed: Promise<void>): void => {
        options.onClose(closed);
        this.#rangeViews.delete(released);
        resolve(closed.then(() => undefined));
      };
      return new OverlaidView({ ...options, onClose }, staged);
    });
    this.#rangeViews.add(released);
    return view;
  }

  /** Resolves when the range views that are pinned now have released their database snapshots. */
  async rangeViewsClosed(): Promise<void> {
    await Promise.all(this.#rangeViews);
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    for (const snapshot of this.#open) snapshot.close();
    await Promise.all(this.#closing);
  }

  #openReader<Reader extends { close(): void }>(
    partition: PartitionId,
    make: (options: SnapshotReaderOptions) => Reader,
  ): Reader {
    const snapshot = this.#database.snapshot();
    try {
      const opened = make({
        snapshot,
        partition,
        onCorruption: this.#onCorruption,
        onClose: (closed) => {
          this.#open.delete(opened);
          this.#trackClose(closed);
        },
      });
      this.#open.add(opened);
      return opened;
    } catch (error) {
      this.#trackClose(snapshot.close());
      throw error;
    }
  }

  #trackClose(closed: Promise<void>): void {
    this.#closing.add(closed);
    void closed.then(() => this.#closing.delete(closed));
  }
}
