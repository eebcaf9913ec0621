import { AssertionError } from '../base/assert.ts';
import { Scratch } from '../base/bytes.ts';
import type { BatchSequence } from './batch-sequence.ts';
import type { Database, DatabaseBatch } from './database.ts';
import type { HighWaterPosition } from './high-water.ts';

export interface QueuedCommit {
  /** Position in the order of all writes submitted to the storage, across both queues. */
  readonly ordinal: number;
  /** Upper bound on the item's size in a batch. */
  readonly bytes: number;
}

export interface CommitQueueOptions<Item extends QueuedCommit> {
  readonly database: Database;
  readonly sequence: BatchSequence;
  readonly batchBytesMax: number;
  /** Adds the items to the batch. Returns the bytes added. */
  readonly encode: (items: readonly Item[], batch: DatabaseBatch, scratch: Scratch) => number;
  /** Runs after the fsync, before the next batch can start. May throw the same errors as a failed write. */
  readonly onDurable: (items: readonly Item[], mark: HighWaterPosition) => void;
  readonly onFailure: (error: unknown) => void;
  /** Called when a batch starts to be written. The returned function is called once the batch is durable. */
  readonly onBatch?: ((batch: { readonly items: number; readonly bytes: number }) => () => void) | undefined;
}

/**
 * The write queue of one database. At most one synced batch is in flight, and it holds a prefix of the queue. Items
 * therefore become durable, and are reported, in the order in which they were pushed.
 */
export class CommitQueue<Item extends QueuedCommit> {
  readonly #options: CommitQueueOptions<Item>;
  readonly #scratch = new Scratch();
  #items: Item[] = [];
  #bytes = 0;
  #inBatch: readonly Item[] = [];
  #bytesInBatch = 0;

  constructor(options: CommitQueueOptions<Item>) {
    this.#options = options;
  }

  push(item: Item): void {
    this.#items.push(item);
    this.#bytes += item.bytes;
  }

  hasBatchInFlight(): boolean {
    return this.#inBatch.length > 0;
  }

  isEmpty(): boolean {
    return this.#items.length === 0 && this.#inBatch.length === 0;
  }

  /** Excludes the batch in flight. */
  waitingBytes(): number {
    return this.#bytes;
  }

  pendingBytes(): number {
    return this.#bytes + this.#bytesInBatch;
  }

  /** The lowest ordinal that is not durable yet, or Infinity if everything is. */
  oldestOrdinal(): number {
    return this.#inBatch[0]?.ordinal ?? this.#items[0]?.ordinal ?? Infinity;
  }

  /** Starts a batch of items with ordinals below `ordinalEnd`, unless there are none or a batch is in flight. */
  start(ordinalEnd = Infinity): void {
    if (this.hasBatchInFlight()) return;
    const items = this.#takeFront(ordinalEnd);
    if (items.length === 0) return;
    this.#inBatch = items;
    try {
      const batch = this.#options.database.batch();
      const bytes = this.#options.encode(items, batch, this.#scratch);
      const mark = this.#options.sequence.append(batch, this.#scratch, bytes);
      const onWritten = this.#options.onBatch?.({ items: items.length, bytes });
      void batch.write().then(
        () => {
          onWritten?.();
          this.#completed(items, mark);
        },
        (error: unknown) => this.#failed(error),
      );
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      this.#failed(error);
    }
  }

  /** Takes a prefix of the queue, up to `batchBytesMax`. The first item is taken whatever its size. */
  #takeFront(ordinalEnd: number): readonly Item[] {
    let count = 0;
    let bytes = 0;
    for (const item of this.#items) {
      if (item.ordinal >= ordinalEnd) break;
      if (count > 0 && bytes + item.bytes > this.#options.batchBytesMax) break;
      count += 1;
      bytes += item.bytes;
    }
    const items = this.#items;
    this.#items = count < items.length ? items.splice(count) : [];
    this.#bytes -= bytes;
    this.#bytesInBatch = bytes;
    return items;
  }

  #completed(items: readonly Item[], mark: HighWaterPosition): void {
    this.#bytesInBatch = 0;
    this.#inBatch = [];
    this.#options.onDurable(items, mark);
  }

  #failed(error: unknown): void {
    this.#inBatch = [];
    this.#options.onFailure(error);
  }
}
