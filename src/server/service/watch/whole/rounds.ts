/**
 * Rounds on demand, for watches that wait for the rest of a transaction. A round has finished for a watcher when it has
 * read every write to its keys that was committed before the round began.
 *
 * They are separate from the periodic rounds of `bookmarks.ts`, which wait for the locks on the keys of all watchers.
 * Watchers of the same keys share their requests, of which each partition has one in flight.
 */
import type { Clock } from '../../../../base/clock.ts';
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
  readonly limits: Pick<WatchConfig, 'confirmMs'>;
  readonly feedOf: (partition: PartitionId) => Pick<Feed, 'reaches'> | undefined;
}

/** Undefined if the leader or the feed has failed. */
type ReachedPoint = Promise<ChangePoint | undefined>;

interface SharedRequest {
  readonly reached: ReachedPoint;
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
   * Resolves to whether the round has finished. `known` has positions that the leaders have reported for this round.
   * `progress` resolves when the watcher has read more, or has ended.
   */
  async run(
    watcher: Watcher,
    progress: () => Promise<void>,
    known?: ReadonlyMap<PartitionId, ChangePoint>,
  ): Promise<boolean> {
    const reach = async (partition: PartitionId): Promise<boolean> => {
      const point = known?.get(partition);
      const goal = await (point === undefined ? this.#share(partition, watcher.keys) : this.#feedTo(partition, point));
      // The feed is there, so only a watcher that reads the log by itself can still be short of the goal.
      while (goal !== undefined && !watcher.ended) {
        if (!watcher.has(partition)) return true;
        const { incarnation, index } = watcher.at(partition);
        if (incarnation !== goal.incarnation) return false;
        if (index >= goal.index) return true;
        await progress();
      }
      return false;
    };
    // A partition may lead the watcher to a child, which can have a share too.
    const asked = new Set<PartitionId>();
    for (;;) {
      const partitions = [...watcher.partitions()].filter((partition) => !asked.has(partition));
      if (partitions.length === 0) return true;
      for (const partition of partitions) asked.add(partition);
      if ((await Promise.all(partitions.map(reach))).includes(false)) return false;
    }
  }

  #share(partition: PartitionId, keys: KeyBounds): ReachedPoint {
    const name = `${partition} ${rangeName(keys)}`;
    const latest = this.#requests.get(name);
    if (latest?.hasBegun === false) return latest.reached;
    const request: SharedRequest = {
      hasBegun: false,
      reached: Promise.resolve(latest?.reached)
        .then(() => {
          request.hasBegun = true;
          return this.#ask(partition, keys);
        })
        .finally(() => {
          if (this.#requests.get(name) === request) this.#requests.delete(name);
        }),
    };
    this.#requests.set(name, request);
    return request.reached;
  }

  async #ask(partition: PartitionId, keys: KeyBounds): ReachedPoint {
    const { point, clock, limits } = this.#ports;
    // Requests with the same deadline share a call to their leaders' node.
    const deadlineAt = Math.ceil(clock.monotonicMs()) + limits.confirmMs;
    const outcome = await unlockedPoint(point, partition, deadlineAt, keys);
    return outcome.type === 'point' ? this.#feedTo(partition, outcome.point) : undefined;
  }

  async #feedTo(partition: PartitionId, goal: ChangePoint): ReachedPoint {
    const { feedOf, limits } = this.#ports;
    return (await feedOf(partition)?.reaches(goal, limits.confirmMs)) === true ? goal : undefined;
  }
}
