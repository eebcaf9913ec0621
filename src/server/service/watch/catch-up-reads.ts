/**
 * Reads the log for watchers that lag behind their feed. Watchers at the same position share a read. The bytes in
 * flight are limited per partition, so that an unavailable one does not delay the others.
 */
import type { Clock } from '../../../base/clock.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ChangePoint } from '../../../cluster/replica/change-log.ts';
import type { TakeSchedulerTurn } from '../../../cluster/scheduler/request-queue.ts';
import { bytesOfChange } from './buffers.ts';
import type { ChangeSource, Polled } from './change-source.ts';
import { ReadBudget } from './read-budget.ts';

const partitionBytesMax = 4 * 1024 * 1024;
/** A large page is kept briefly, because watchers tend to catch up together but not in step. */
const cachedPageBytesMin = 128 * 1024;
const cachedBytesMax = 16 * 1024 * 1024;
const cachedMs = 1000;
/** In the units of the scheduler. */
const pageCost = 16;

/** Safety: a page has only the changes in `ranges`, so it is shared only with watchers that those cover. */
interface SharedPage {
  /** The keys of the watchers that share it. */
  readonly wanted: KeyBounds[];
  /** Undefined until the read begins. */
  ranges?: KeyRanges;
}

export interface ReadPacing {
  readonly takeSchedulerTurn: TakeSchedulerTurn;
  /** Whether other nodes are far away. */
  readonly isDistant: () => boolean;
}

export class CatchUpReads {
  readonly #pacing: ReadPacing | undefined;
  readonly #source: Pick<ChangeSource, 'read'>;
  readonly #clock: Clock;
  readonly #slots = new Map<PartitionId, ReadBudget>();
  readonly #inFlight = new Map<string, { readonly page: SharedPage; readonly found: Promise<Polled> }>();
  /** Applied entries never change, so a page is valid whichever replica returned it. */
  readonly #cache = new Map<string, { readonly ranges: KeyRanges; readonly found: Polled }>();
  #cachedBytes = 0;

  constructor(source: Pick<ChangeSource, 'read'>, clock: Clock, pacing?: ReadPacing) {
    this.#pacing = pacing;
    this.#source = source;
    this.#clock = clock;
  }

  /** The next page after `after`, without waiting for changes. The caller must not keep it while it waits. */
  read(partition: PartitionId, after: ChangePoint, keys: KeyBounds, distrustLocal: boolean): Promise<Polled> {
    const cached = this.#cache.get(positionName(partition, after));
    if (cached?.ranges.covers(keys) === true) return Promise.resolve(cached.found);
    const name = `${positionName(partition, after)} ${distrustLocal}`;
    const shared = this.#inFlight.get(name);
    if (shared !== undefined && shared.page.ranges?.covers(keys) !== false) {
      shared.page.wanted.push(keys);
      return shared.found;
    }
    const page = { wanted: [keys] };
    const found = this.#read(partition, after, page, distrustLocal).finally(() => {
      if (this.#inFlight.get(name)?.page === page) this.#inFlight.delete(name);
    });
    this.#inFlight.set(name, { page, found });
    return found;
  }

  async #read(partition: PartitionId, after: ChangePoint, page: SharedPage, distrustLocal: boolean): Promise<Polled> {
    const slots = this.#slots.get(partition) ?? new ReadBudget(this.#clock, partitionBytesMax, this.#pacing?.isDistant);
    this.#slots.set(partition, slots);
    const slot = await slots.take();
    try {
      // A local read never yields, so thousands of watchers could otherwise block the event loop together.
      await this.#pacing?.takeSchedulerTurn(pageCost);
      const ranges = (page.ranges = new KeyRanges(page.wanted));
      const found = await this.#source.read(partition, after, { ranges, distrustLocal });
      const changes = found.type === 'changes' ? found.entries.flatMap((entry) => entry.changes) : [];
      const bytes = changes.reduce((sum, change) => sum + bytesOfChange(change), 0);
      slot.hold(bytes);
      this.#maybeCache(positionName(partition, after), 'isUnfiltered' in found ? KeyRanges.all : ranges, found, bytes);
      return found;
    } finally {
      // The callers use the page until the end of this turn.
      this.#clock.after(0, () => slot.release());
    }
  }

  #maybeCache(name: string, ranges: KeyRanges, found: Polled, bytes: number): void {
    if (bytes < cachedPageBytesMin || this.#cachedBytes + bytes > cachedBytesMax) return;
    this.#cache.set(name, { ranges, found });
    this.#cachedBytes += bytes;
    this.#clock.after(cachedMs, () => {
      this.#cache.delete(name);
      this.#cachedBytes -= bytes;
    });
  }
}

function positionName(partition: PartitionId, { generation, index }: ChangePoint): string {
  return `${partition} ${generation} ${index}`;
}
