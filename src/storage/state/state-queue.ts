import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { CommitQueue, type CommitQueueOptions, type Queued } from '../commit-queue.ts';
import type { GroupState, StagedChange } from './group-state.ts';
import type { StagingWrite } from '../snapshot/staging-area.ts';
import type { StateHeads } from './state-heads.ts';
import type { StateTraps } from './state-traps.ts';

interface QueuedChange extends Queued {
  readonly type: 'applied';
  readonly partition: PartitionId;
  readonly state: GroupState;
  readonly change: StagedChange;
}

/** Applied changes, or something that has to do with a snapshot. */
type QueuedStateWrite =
  | QueuedChange
  | (Queued & { readonly type: 'staging'; readonly write: StagingWrite; readonly waiting: Waiting });

/** Who waits for a staging write to be durable. */
interface Waiting {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export interface StateQueueOptions extends Pick<
  CommitQueueOptions<QueuedStateWrite>,
  'database' | 'sequence' | 'onFailure' | 'onBatch'
> {
  readonly config: StorageConfig;
  /** Items set those of their groups as they are encoded. */
  readonly heads: Pick<StateHeads, 'encode'>;
  readonly after: Clock['after'];
  readonly traps: Pick<StateTraps, 'ordinalEnd' | 'durable'>;
  /** Staged state has waited long enough for more of it. */
  readonly onDue: () => void;
  /** Runs after the fsync; nothing counts as durable when it says no. */
  readonly onSynced: () => boolean;
  /** All that the batch held has been told of. */
  readonly onSettled: () => void;
}

/**
 * What waits for the state's database. It gathers for a while, since a few large batches cost less than many small ones, and nobody
 * waits for applied changes; a transfer waits for each chunk, and a comparison for the state of an index: so that goes at once and takes along
 * what there is, up to that index.
 */
export class StateQueue {
  readonly #options: StateQueueOptions;
  readonly #queue: CommitQueue<QueuedStateWrite>;
  readonly #waiting = new Set<Waiting>();
  /** Writes that somebody waits for. */
  #urgent = 0;
  /** Cancels the wait of staged state for more of it. */
  #cancelFlush: (() => void) | undefined;
  #due = false;
  /** Of the batch under way, in the order in which they were encoded. */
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
        return bytes + options.heads.encode(batch, scratch);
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

  /** Resolves once it is durable, rejects when the storage fails before. */
  pushStaging(ordinal: number, write: StagingWrite): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiting = { resolve, reject };
      this.#waiting.add(waiting);
      if (write.urgent) this.#urgent += 1;
      this.#queue.push({ type: 'staging', ordinal, bytes: write.bytes, write, waiting });
    });
  }

  /** Starts a batch of what was pushed before `ordinalEnd`, if it is due, or `now`, and none is under way. */
  flush(ordinalEnd: number, now: boolean): void {
    if (this.#queue.waitingBytes() === 0 || this.#queue.batchUnderWay()) return;
    const { config, after, traps } = this.#options;
    const trapped = traps.ordinalEnd();
    const much = this.#urgent > 0 || trapped < Infinity || this.#queue.waitingBytes() > config.batchBytesMax / 2;
    if (!much && !this.#due && !now) {
      this.#cancelFlush ??= after(config.stateFlushDelayMs, this.#onDue);
      return;
    }
    this.#queue.start(Math.min(ordinalEnd, trapped));
    if (!this.#queue.batchUnderWay()) return;
    this.stop();
    this.#due = false;
  }

  /** Nothing more becomes due by itself. */
  stop(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
  }

  /** Whoever waits is told of it: nothing will be durable any more. */
  failed(error: unknown): void {
    for (const waiting of this.#waiting) waiting.reject(error);
  }

  batchUnderWay(): boolean {
    return this.#queue.batchUnderWay();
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
    this.#options.traps.durable(end);
    this.#options.onSettled();
  }
}

/**
 * Changes of a group one after the other, in their order, and groups in that of their keys: LevelDB goes through its memtable from the top for each record, and finds
 * what lies near the last one in the processor's caches; so does whoever turns to the groups themselves. Changes of different groups have nothing to do with each other; what belongs to a snapshot stays where it is.
 */
function byGroup(items: readonly QueuedStateWrite[]): readonly QueuedStateWrite[] {
  if (!items.every(isChange)) return items;
  // As numbers, which sort several times as fast as objects do: the group, and behind it the place in the queue.
  const placeEnd = 2 ** (32 - Math.clz32(items.length));
  const places = new Float64Array(items.length);
  for (let place = 0; place < items.length; place += 1) {
    places[place] = (items[place] as QueuedChange).partition * placeEnd + place;
  }
  const sorted: QueuedChange[] = [];
  for (const place of places.sort()) sorted.push(items[place & (placeEnd - 1)] as QueuedChange);
  return sorted;
}

function isChange(item: QueuedStateWrite): item is QueuedChange {
  return item.type === 'applied';
}
