/**
 * Rounds on demand, for watches that wait for the rest of a transaction. A round has finished for a watcher when it has
 * read every write to its keys that was committed before the round began.
 *
 * They are separate from the periodic rounds of `bookmarks.ts`, which wait for the locks on the keys of all watchers.
 * Watchers of the same keys share their requests, of which each partition has one in flight.
 */
import { sleep, type Clock } from '../../../../base/clock.ts';
import type { ChangePoint } from '../../../../cluster/replica/change-log.ts';
import type { WatchConfig } from '../../../../config/config.ts';
import type { KeyBounds } from '../../../../core/kv/key-bounds.ts';
import type { PartitionId } from '../../../../core/ports/ids.ts';
import type { Feed } from '../feed.ts';
import { rangeName, unlockedPoint, type AskPoint } from '../positions.ts';
import type { Watcher } from '../watcher.ts';

export interface RoundsPorts {
  readonly point: AskPoint;
  readonly clock: Clock;
  readonly limits: Pick<WatchConfig, 'confirmMs' | 'contactMs' | 'retryMs'>;
  readonly feedOf: (partition: PartitionId) => Pick<Feed, 'reaches'> | undefined;
}

/** Undefined if the leader has not responded. */
type LeaderPoint = Promise<ChangePoint | undefined>;

interface SharedRequest {
  readonly point: LeaderPoint;
  /** Safety: a watcher may join only a request that has not begun. */
  hasBegun: boolean;
}

export class Rounds {
  readonly #ports: RoundsPorts;
  /** The latest request, by partition and `rangeName`. */
  readonly #requests = new Map<string, SharedRequest>();

  constructor(ports: RoundsPorts) {
    this.#ports = ports;
  }

  /**
   * Resolves when the round has finished, or the watcher has ended, as it does if a leader stays out of reach. `known`
   * has positions that the leaders have reported for this round. `progress` resolves when the watcher has read more.
   */
  async run(
    watcher: Watcher,
    progress: () => Promise<void>,
    known?: ReadonlyMap<PartitionId, ChangePoint>,
  ): Promise<void> {
    // A partition may lead the watcher to a child, which can have a share too.
    const asked = new Set<PartitionId>();
    for (;;) {
      const partitions = [...watcher.partitions()].filter((partition) => !asked.has(partition));
      if (partitions.length === 0) return;
      for (const partition of partitions) asked.add(partition);
      await Promise.all(
        partitions.map((partition) => this.#reach(watcher, partition, progress, known?.get(partition))),
      );
    }
  }

  /** A retry keeps its goal, because a new one would have later locks and entries to wait for. */
  async #reach(
    watcher: Watcher,
    partition: PartitionId,
    progress: () => Promise<void>,
    known: ChangePoint | undefined,
  ): Promise<void> {
    const { clock, limits, feedOf } = this.#ports;
    let goal = known;
    const isDone = (): boolean => {
      if (watcher.ended || !watcher.has(partition)) return true;
      const { incarnation, index } = watcher.at(partition);
      return goal?.incarnation === incarnation && index >= goal.index;
    };
    while (!isDone()) {
      goal ??= await this.#share(partition, watcher.keys);
      const isFeedThere = goal !== undefined && (await feedOf(partition)?.reaches(goal, limits.confirmMs)) === true;
      // Once the feed is there, only a watcher that reads the log by itself can be short of the goal.
      if (!isDone()) await (isFeedThere ? progress() : sleep(clock, limits.retryMs));
    }
  }

  #share(partition: PartitionId, keys: KeyBounds): LeaderPoint {
    const name = `${partition} ${rangeName(keys)}`;
    const latest = this.#requests.get(name);
    if (latest?.hasBegun === false) return latest.point;
    const request: SharedRequest = {
      hasBegun: false,
      point: Promise.resolve(latest?.point)
        .then(() => {
          request.hasBegun = true;
          return this.#ask(partition, keys);
        })
        .finally(() => {
          if (this.#requests.get(name) === request) this.#requests.delete(name);
        }),
    };
    this.#requests.set(name, request);
    return request.point;
  }

  async #ask(partition: PartitionId, keys: KeyBounds): LeaderPoint {
    const { point, clock, limits } = this.#ports;
    // Under load, locks outlast the time that a leader has to respond. Requests with one deadline share a call.
    const deadlineAt = Math.ceil(clock.monotonicMs()) + limits.contactMs;
    const outcome = await unlockedPoint(point, partition, deadlineAt, keys);
    return outcome.type === 'point' ? outcome.point : undefined;
  }
}
