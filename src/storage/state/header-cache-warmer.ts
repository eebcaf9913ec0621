/**
 * Runs the background passes over a node's keys, one group at a time:
 *
 * - It warms the header cache and the counts after a start or a snapshot install. Otherwise nearly every write would
 *   need a database lookup until each key had been written once; `header-cache.ts` describes the cost. Saving the cache
 *   would not help after a crash, and filling it before the node serves would delay every start.
 * - It warms all groups again once a cache that had overflowed has space.
 * - It divides the spans of the counts that writes have enlarged.
 *
 * A pause after each page protects the latency of requests.
 */
import type { Clock } from '../../base/clock.ts';
import { StorageCorruption } from '../corruption.ts';
import { Pauses } from '../pauses.ts';
import type { GroupKeys, KeyUpkeep } from './group-keys.ts';
import type { HeaderCache } from './header-cache.ts';

/** Lets a starting node recover its logs and elect leaders first. */
const warmingDelayMs = 1000;
/** Precedes any other round, and measures the inserts. */
const roundDelayMs = 250;
const keysPerPause = 64;
const pageKeys = 256;
/** Each miss of the cache adds this many keys to the next page, so that a busy node does not starve its warming. */
const keysPerMiss = 16;
const pageKeysMax = 1024;
/** Spans are not divided beside more inserts per round. That would slow a bulk load, and read its keys repeatedly. */
const calmInsertsMax = 250;

export interface HeaderCacheWarmerOptions {
  readonly headers: HeaderCache;
  /** The keys of all groups. */
  readonly allKeys: () => readonly GroupKeys[];
  /** The pause for every `keysPerPause` keys. 0 disables all passes. */
  readonly pauseMs: number;
  readonly after: Clock['after'];
  readonly onFailure: (error: unknown) => void;
}

export class HeaderCacheWarmer implements KeyUpkeep {
  insertedKeys = 0;
  readonly #options: HeaderCacheWarmerOptions;
  readonly #cold = new Set<GroupKeys>();
  readonly #coarse = new Set<GroupKeys>();
  readonly #pauses: Pauses;
  /** Undefined while no pass is running or scheduled. */
  #running: Promise<void> | undefined;
  #missesSeen = 0;
  #stopped: boolean;

  constructor(options: HeaderCacheWarmerOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.after);
    this.#stopped = options.pauseMs === 0;
    options.headers.onRefillDue = () => this.#wake();
  }

  /** Queues a state whose headers are not cached. */
  add(keys: GroupKeys): void {
    if (!this.#stopped) this.#cold.add(keys);
    this.#wake();
  }

  requestDividing(keys: GroupKeys): void {
    if (!this.#stopped) this.#coarse.add(keys);
    this.#wake();
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#pauses.stop();
    await this.#running;
  }

  #wake(): void {
    if (!this.#stopped) this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    const { headers, allKeys, onFailure } = this.#options;
    try {
      do {
        this.insertedKeys = 0;
        if (!(await this.#pauses.pause(this.#cold.size > 0 ? warmingDelayMs : roundDelayMs))) return;
        // Safety: no pass is running, so none can mark a group complete whose evictions the cache has just forgotten.
        if (headers.maybeBeginRefill()) for (const keys of allKeys()) this.#cold.add(keys);
        for (const keys of this.#cold) {
          this.#cold.delete(keys);
          await keys.warm(() => this.#nextWarmingPage()).catch(ignoreCorruption);
        }
        await this.#divideWhileCalm();
      } while (this.#cold.size > 0 || this.#coarse.size > 0 || headers.isRefillDue);
    } catch (error) {
      onFailure(error);
    } finally {
      this.#running = undefined;
    }
  }

  #nextWarmingPage(): Promise<number> {
    const { misses } = this.#options.headers;
    const keys = Math.min(pageKeysMax, pageKeys + keysPerMiss * (misses - this.#missesSeen));
    this.#missesSeen = misses;
    return this.#nextPage(keys);
  }

  async #divideWhileCalm(): Promise<void> {
    const isCalm = (): boolean => this.insertedKeys <= calmInsertsMax && this.#cold.size === 0;
    for (const keys of Array.from(this.#coarse)) {
      if (!isCalm()) return;
      this.#coarse.delete(keys);
      await keys.divide(async () => (isCalm() ? this.#nextPage(pageKeys) : 0)).catch(ignoreCorruption);
    }
  }

  async #nextPage(keys: number): Promise<number> {
    return (await this.#pauses.pause((this.#options.pauseMs * pageKeys) / keysPerPause)) ? keys : 0;
  }
}

/**
 * Corruption only ends this state's pass. A request that needs the record, or a scrub, will report it. Reporting it
 * here would fail the node over the records of a replica that is already quarantined and awaits replacement.
 */
function ignoreCorruption(error: unknown): void {
  if (!(error instanceof StorageCorruption)) throw error;
}
