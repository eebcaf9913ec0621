import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { CommitQueue, type CommitQueueOptions, type QueuedCommit } from '../commit-queue.ts';
import type { GroupState, StagedChange } from './group-state.ts';
import type { StagingWrite } from '../snapshot/staging-area.ts';
import type { StateHeaders } from './state-headers.ts';
import type { StateBarriers } from './state-barriers.ts';

interface QueuedChange extends QueuedCommit {
  readonly type: 'applied';
  readonly partition: PartitionId;
  readonly state: GroupState;
  readonly change: StagedChange;
}

type QueuedStateWrite =
  | QueuedChange
  | (QueuedCommit & { readonly type: 'staging'; readonly write: StagingWrite; readonly waiting: StateQueueWaiter });

interface StateQueueWaiter {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export interface StateQueueOptions extends Pick<
  CommitQueueOptions<QueuedStateWrite>,
  'database' | 'sequence' | 'onFailure' | 'onBatch'
> {
  readonly config: StorageConfig;
  /** Items set their groups' headers while they are encoded. */
  readonly stateHeaders: Pick<StateHeaders, 'encode'>;
  readonly after: Clock['after'];
  readonly barriers: Pick<StateBarriers, 'ordinalEnd' | 'durable'>;
  /** Called when the flush delay has expired. */
  readonly onDue: () => void;
  /** Called after the fsync. If it returns false, nothing is reported as durable. */
  readonly onSynced: () => boolean;
  /** Called after all items of a batch have been reported as durable. */
  readonly onSettled: () => void;
}

/**
 * The write queue of the state database. Applied changes accumulate for `stateFlushDelayMs`, because large batches are
 * cheaper and no client waits for them. A snapshot transfer waits for each chunk, and a scrub for its barrier, so those
 * start a batch at once. A batch never extends past a barrier.
 */
export class StateQueue {
  readonly #options: StateQueueOptions;
  readonly #queue: CommitQueue<QueuedStateWrite>;
  readonly #waiting = new Set<StateQueueWaiter>();
  /** The number of urgent writes that are not durable yet. */
  #urgent = 0;
  #cancelFlush: (() => void) | undefined;
  #due = false;
  /** The items of the batch in flight, in encoding order. */
  #inBatch: readonly QueuedStateWrite[] = [];

  constructor(options: StateQueueOptions) {
    const { database, sequence, onFailure, config } = options;
    this.#options = options;
    this.#queue = new CommitQueue({
      database,
      sequence,
      batchBytesMax: config.batchBytesMax,
      encode: (items, batch, scratch) => {
        const end = items.at(-1)?.ordinal ?? 0;
        const encode = (item: QueuedStateWrite): number =>
          item.type === 'staging'
            ? item.write.encode(batch, scratch)
            : item.state.encode(item.change, end, batch, scratch);
        this.#inBatch = byGroup(items);
        const bytes = this.#inBatch.reduce((sum, item) => sum + encode(item), 0);
        return bytes + options.stateHeaders.encode(batch, scratch);
      },
      onDurable: (items) => this.#durable(items),
      onFailure,
      onBatch: options.onBatch,
    });
  }

  push(state: GroupState, change: StagedChange, bytes: number): void {
    const { partition } = state;
    this.#queue.push({ type: 'applied', ordinal: change.ordinal, bytes, partition, state, change });
  }

  /** Resolves once the write is durable. Rejects if the storage fails first. */
  pushStaging(ordinal: number, write: StagingWrite): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiting = { resolve, reject };
      this.#waiting.add(waiting);
      if (write.urgent) this.#urgent += 1;
      this.#queue.push({ type: 'staging', ordinal, bytes: write.bytes, write, waiting });
    });
  }

  /** Starts a batch of ordinals below `ordinalEnd` if none is in flight, and one is due or `now` is set. */
  flush(ordinalEnd: number, now: boolean): void {
    if (this.#queue.waitingBytes() === 0 || this.#queue.hasBatchInFlight()) return;
    const { config, after, barriers } = this.#options;
    const barrierEnd = barriers.ordinalEnd();
    const isUrgent = this.#urgent > 0 || barrierEnd < Infinity || this.#queue.waitingBytes() > config.batchBytesMax / 2;
    if (!isUrgent && !this.#due && !now) {
      this.#cancelFlush ??= after(config.stateFlushDelayMs, this.#onDue);
      return;
    }
    this.#queue.start(Math.min(ordinalEnd, barrierEnd));
    if (!this.#queue.hasBatchInFlight()) return;
    this.stop();
    this.#due = false;
  }

  stop(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
  }

  /** Rejects all staging writes that are not durable yet. */
  failed(error: unknown): void {
    for (const waiting of this.#waiting) waiting.reject(error);
  }

  hasBatchInFlight(): boolean {
    return this.#queue.hasBatchInFlight();
  }

  isEmpty(): boolean {
    return this.#queue.isEmpty();
  }

  pendingBytes(): number {
    return this.#queue.pendingBytes();
  }

  readonly #onDue = (): void => {
    this.#cancelFlush = undefined;
    this.#due = true;
    this.#options.onDue();
  };

  #durable(items: readonly QueuedStateWrite[]): void {
    if (!this.#options.onSynced()) return;
    const end = items.at(-1)?.ordinal ?? 0;
    const encoded = this.#inBatch;
    this.#inBatch = [];
    for (const item of encoded) {
      if (item.type === 'applied') {
        item.state.durable(item.change, end);
        continue;
      }
      if (item.write.urgent) this.#urgent -= 1;
      this.#waiting.delete(item.waiting);
      item.waiting.resolve();
    }
    this.#options.barriers.durable(end);
    this.#options.onSettled();
  }
}

/**
 * Sorts a batch's changes by partition, keeping each group's order. LevelDB searches its memtable from the top for
 * every record, so nearby keys hit the CPU cache, as do consecutive accesses to one group. This is safe because changes
 * of different groups are independent. A batch with a staging write keeps its order.
 */
function byGroup(items: readonly QueuedStateWrite[]): readonly QueuedStateWrite[] {
  if (!items.every(isChange)) return items;
  // Packs partition and queue position into one number, because numbers sort several times faster than objects.
  const positionEnd = 2 ** (32 - Math.clz32(items.length));
  const sortKeys = new Float64Array(items.length);
  for (let position = 0; position < items.length; position += 1) {
    sortKeys[position] = (items[position] as QueuedChange).partition * positionEnd + position;
  }
  const sorted: QueuedChange[] = [];
  for (const position of sortKeys.sort()) sorted.push(items[position & (positionEnd - 1)] as QueuedChange);
  return sorted;
}

function isChange(item: QueuedStateWrite): item is QueuedChange {
  return item.type === 'applied';
}
