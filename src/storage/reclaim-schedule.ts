/**
 * Decides when a database returns the space of data that was deleted in bulk: by a split, with a replica, or by a
 * client. It waits until the deletes have ended, and then works in short steps with a rest after each.
 *
 * Requests are not stored. A database finds its garbage in its own files, so it examines all of them after a start.
 *
 * These events request a round:
 * - In the state: a partition has shrunk (`state/shrinkage.ts`), or the area that a snapshot has replaced was swept.
 * - In the log: the child of a split has dropped its `load` entries (`cluster/host/spent-loads.ts`).
 * - In both: a replica was deleted, or the node has started and the database has enough to reclaim.
 */
import type { Clock } from '../base/clock.ts';
import type { StorageConfig } from '../config/config.ts';
import type { PartitionId } from '../core/ports/ids.ts';
import { Pauses } from './pauses.ts';

export type ReclaimScope = ReadonlySet<PartitionId | 'all'>;
/** Yields after each bounded amount of work, and whenever it has to wait for a reader. */
export type ReclaimSteps = AsyncIterable<'worked' | 'blocked'>;

export interface ReclaimScheduleOptions {
  readonly steps: (scope: ReclaimScope) => ReclaimSteps;
  readonly config: Pick<StorageConfig, 'spaceCheckMs'>;
  readonly after: Clock['after'];
  readonly nowMs: () => number;
  readonly onFailure: (error: unknown) => void;
}

/** Deletes count as ended once no request has come for this share of `spaceCheckMs`: 2 s by default. */
const quietShare = 1 / 5;
/** Requests that never cease postpone a round only this many times. */
const postponementsMax = 10;
/** The rest between rounds, relative to the work of the last one, up to `spaceCheckMs`. */
const restFactor = 10;

export class ReclaimSchedule {
  readonly #options: ReclaimScheduleOptions;
  readonly #pauses: Pauses;
  readonly #quietMs: number;
  #scope = new Set<PartitionId | 'all'>();
  #requests = 0;
  #running: Promise<void> | undefined;

  constructor(options: ReclaimScheduleOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.after);
    this.#quietMs = quietShare * options.config.spaceCheckMs;
  }

  /** Call once the deletes are written. */
  request(partition: PartitionId | 'all'): void {
    this.#scope.add(partition);
    this.#requests += 1;
    this.#running ??= this.#run().catch(this.#options.onFailure);
  }

  /** Resolves once the database may be closed, which takes one step at most. */
  async stop(): Promise<void> {
    this.#pauses.stop();
    await this.#running;
  }

  async #run(): Promise<void> {
    while (this.#scope.size > 0 && (await this.#untilQuiet())) {
      const scope = this.#scope;
      this.#scope = new Set();
      const workedMs = await this.#round(scope);
      await this.#pauses.pause(Math.min(restFactor * workedMs, this.#options.config.spaceCheckMs));
    }
    this.#running = undefined;
  }

  /** Resolves to false after a stop. */
  async #untilQuiet(): Promise<boolean> {
    for (let left = postponementsMax; left > 0; left -= 1) {
      const before = this.#requests;
      if (!(await this.#pauses.pause(this.#quietMs))) return false;
      if (this.#requests === before) break;
    }
    return true;
  }

  /** Resolves to the time that its steps took. */
  async #round(scope: ReclaimScope): Promise<number> {
    const { steps, nowMs } = this.#options;
    let workedMs = 0;
    let startedAt = nowMs();
    for await (const step of steps(scope)) {
      const tookMs = nowMs() - startedAt;
      workedMs += tookMs;
      if (!(await this.#pauses.pause(step === 'blocked' ? this.#quietMs : tookMs))) break;
      startedAt = nowMs();
    }
    return workedMs;
  }
}
