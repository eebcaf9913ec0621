/**
 * Reads the headers of all keys into memory after a start, and after a snapshot has taken the place of a state. A node that came with millions of keys would
 * else read the database before nearly each write, for as long as it takes to write each key once; see `header-cache.ts` for what that costs.
 *
 * It reads group after group, as many keys at a time as LevelDB hands out at once, and pauses in between, so that requests hardly notice.
 */
import type { Clock } from '../../base/clock.ts';
import { StorageDamage } from '../damage.ts';
import type { GroupState } from './group-state.ts';
import { Pauses } from '../pauses.ts';

/** A node that starts has other things to do first: its logs, its groups' leaders. */
const beginsAfterMs = 1000;

export interface HeaderReadingOptions {
  /** Between two pieces; 0 for no reading at all. */
  readonly pauseMs: number;
  readonly after: Clock['after'];
  readonly onFailure: (error: unknown) => void;
}

export class HeaderReading {
  readonly #options: HeaderReadingOptions;
  readonly #waiting = new Set<GroupState>();
  readonly #pauses: Pauses;
  /** Resolves once nothing is read any more; undefined while nothing is. */
  #reading: Promise<void> | undefined;
  #stopped = false;

  constructor(options: HeaderReadingOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.after);
  }

  /** There are keys in `state` whose headers are not in memory. */
  add(state: GroupState): void {
    if (this.#stopped || this.#options.pauseMs === 0) return;
    this.#waiting.add(state);
    this.#reading ??= this.#readAll();
  }

  /** Resolves once it has let go of the database. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#pauses.stop();
    await this.#reading;
  }

  async #readAll(): Promise<void> {
    try {
      await this.#pauses.pause(beginsAfterMs);
      for (const state of this.#waiting) {
        if (this.#stopped) return;
        // Added again while it is read, it is read again.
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
   * Damage ends the reading of a state, and no more. Whoever needs the record meets it as well, and replicas are compared for the rest; while one that is in doubt
   * for it waits to be replaced, its records are still here, and may not be held against its node again.
   */
  async #read(state: GroupState): Promise<void> {
    try {
      await state.readHeaders(() => this.#pauses.pause(this.#options.pauseMs));
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
    }
  }
}
