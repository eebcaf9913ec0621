/**
 * Reads the log for watchers that lag behind their feed. Watchers at the same position share a read. The bytes in
 * flight are limited per partition, so that an unavailable one does not delay the others.
 */
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import { bytesOfChange } from './buffers.ts';
import type { ChangeSource, Polled } from './change-source.ts';
import { ReadBudget } from './read-budget.ts';

const partitionBytesMax = 4 * 1024 * 1024;
/** A large page is kept briefly, because watchers tend to catch up together but not in step. */
const cachedPageBytesMin = 128 * 1024;
const cachedBytesMax = 16 * 1024 * 1024;
const cachedMs = 1000;

export class CatchUpReads {
  readonly #source: Pick<ChangeSource, 'poll'>;
  readonly #clock: Clock;
  readonly #slots = new Map<PartitionId, ReadBudget>();
  readonly #inFlight = new Map<string, Promise<Polled>>();
  /** Applied entries never change, so a page is valid whichever replica returned it. */
  readonly #cache = new Map<string, Polled>();
  #cachedBytes = 0;

  constructor(source: Pick<ChangeSource, 'poll'>, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  /** The next page after `after`, without waiting for changes. The caller must not keep it while it waits. */
  read(partition: PartitionId, after: ChangePoint, distrustLocal: boolean): Promise<Polled> {
    const cached = this.#cache.get(positionName(partition, after));
    if (cached !== undefined) return Promise.resolve(cached);
    const name = `${positionName(partition, after)} ${distrustLocal}`;
    const shared = this.#inFlight.get(name);
    if (shared !== undefined) return shared;
    const read = this.#read(partition, after, distrustLocal).finally(() => this.#inFlight.delete(name));
    this.#inFlight.set(name, read);
    return read;
  }

  async #read(partition: PartitionId, after: ChangePoint, distrustLocal: boolean): Promise<Polled> {
    const slots = this.#slots.get(partition) ?? new ReadBudget(this.#clock, partitionBytesMax);
    this.#slots.set(partition, slots);
    const slot = await slots.take();
    try {
      const found = await this.#source.poll(partition, after, { waitMs: 0, distrustLocal });
      const changes = found.type === 'changes' ? found.entries.flatMap((entry) => entry.changes) : [];
      const bytes = changes.reduce((sum, change) => sum + bytesOfChange(change), 0);
      slot.hold(bytes);
      this.#maybeCache(positionName(partition, after), found, bytes);
      return found;
    } finally {
      // Local reads never yield. Holding the slot until a later turn bounds how long they block the event loop.
      this.#clock.after(0, () => slot.release());
    }
  }

  #maybeCache(name: string, page: Polled, bytes: number): void {
    if (bytes < cachedPageBytesMin || this.#cachedBytes + bytes > cachedBytesMax) return;
    this.#cache.set(name, page);
    this.#cachedBytes += bytes;
    this.#clock.after(cachedMs, () => {
      this.#cache.delete(name);
      this.#cachedBytes -= bytes;
    });
  }
}

function positionName(partition: PartitionId, { incarnation, index }: ChangePoint): string {
  return `${partition} ${incarnation} ${index}`;
}
