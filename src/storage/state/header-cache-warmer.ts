/**
 * Warms the header cache after a start or a snapshot install. Otherwise nearly every write would need a database lookup
 * until each key had been written once; `header-cache.ts` describes the cost.
 *
 * Groups are scanned one at a time, with a pause after each chunk to protect request latency.
 */
import type { Clock } from '../../base/clock.ts';
import { StorageCorruption } from '../corruption.ts';
import type { GroupState } from './group-state.ts';
import { Pauses } from '../pauses.ts';

/** Lets a starting node recover its logs and elect leaders first. */
const startDelayMs = 1000;

export interface HeaderCacheWarmerOptions {
  /** The pause between two chunks. 0 disables warming. */
  readonly pauseMs: number;
  readonly after: Clock['after'];
  readonly onFailure: (error: unknown) => void;
}

export class HeaderCacheWarmer {
  readonly #options: HeaderCacheWarmerOptions;
  readonly #waiting = new Set<GroupState>();
  readonly #pauses: Pauses;
  /** Undefined while no scan is running or scheduled. */
  #reading: Promise<void> | undefined;
  #stopped = false;

  constructor(options: HeaderCacheWarmerOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.after);
  }

  /** Queues a state whose headers are not cached. */
  add(state: GroupState): void {
    if (this.#stopped || this.#options.pauseMs === 0) return;
    this.#waiting.add(state);
    this.#reading ??= this.#readAll();
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#pauses.stop();
    await this.#reading;
  }

  async #readAll(): Promise<void> {
    try {
      await this.#pauses.pause(startDelayMs);
      for (const state of this.#waiting) {
        if (this.#stopped) return;
        // Removed first, so that a state that is added during its scan is scanned again.
        this.#waiting.delete(state);
        await this.#read(state);
      }
    } catch (error) {
      this.#options.onFailure(error);
    } finally {
      this.#reading = undefined;
    }
  }

  /**
   * Corruption only ends this state's scan. A request that needs the record, or a scrub, will report it. Reporting it
   * here would fail the node over the records of a replica that is already quarantined and awaits replacement.
   */
  async #read(state: GroupState): Promise<void> {
    try {
      await state.readHeaders(() => this.#pauses.pause(this.#options.pauseMs));
    } catch (error) {
      if (!(error instanceof StorageCorruption)) throw error;
    }
  }
}
