/**
 * Rounds on demand, for watches that wait for the rest of a transaction. A round has finished for a watcher when it has
 * read every write to its keys that was committed before the round began.
 *
 * They are separate from the periodic rounds of `bookmarks.ts`, which wait for the locks on the keys of all watchers.
 * Watchers of the same keys share their requests, of which each partition has one in flight. They also wait together,
 * so that a watcher that follows its feeds has no work of its own for each partition.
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

interface SharedPointRequest {
  readonly point: LeaderPoint;
  /** Safety: a watcher may join only a request that has not begun. */
  hasBegun: boolean;
}

/** The leaders' positions. Undefined for a leader that has not responded. */
type RoundGoals = ReadonlyMap<PartitionId, ChangePoint | undefined>;

interface SharedRound {
  readonly requests: readonly SharedPointRequest[];
  /** Resolves once each feed has reached its goal, or has failed to. */
  readonly goals: Promise<RoundGoals>;
}

export class Rounds {
  readonly #ports: RoundsPorts;
  /** The latest request, by partition and `rangeName`. */
  readonly #requests = new Map<string, SharedPointRequest>();
  /** The latest round, by `rangeName`. */
  readonly #rounds = new Map<string, SharedRound>();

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
    const goals = known ?? (await this.#join(watcher));
    // A partition may lead the watcher to a child, which can have a share too.
    const asked = new Set<PartitionId>();
    for (;;) {
      const partitions = [...watcher.partitions()].filter((partition) => !asked.has(partition));
      for (const partition of partitions) asked.add(partition);
      const short = partitions.filter((partition) => !hasReached(watcher, partition, goals.get(partition)));
      if (short.length === 0) return;
      await Promise.all(short.map((partition) => this.#reach(watcher, partition, progress, goals.get(partition))));
    }
  }

  #join(watcher: Watcher): Promise<RoundGoals> {
    const { feedOf, limits } = this.#ports;
    const name = rangeName(watcher.keys);
    const latest = this.#rounds.get(name);
    if (latest?.requests.every(({ hasBegun }) => !hasBegun) === true) return latest.goals;
    const requests = new Map(Array.from(watcher.partitions(), (id) => [id, this.#share(id, watcher.keys)]));
    const reached = Array.from(requests, async ([partition, { point }]) => {
      const goal = await point;
      if (goal !== undefined) await feedOf(partition)?.reaches(goal, limits.confirmMs);
      return [partition, goal] as const;
    });
    const round: SharedRound = {
      requests: [...requests.values()],
      goals: Promise.all(reached)
        .then((goals) => new Map(goals))
        .finally(() => {
          if (this.#rounds.get(name) === round) this.#rounds.delete(name);
        }),
    };
    this.#rounds.set(name, round);
    return round.goals;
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
    const isDone = (): boolean => watcher.ended || !watcher.has(partition) || hasReached(watcher, partition, goal);
    while (!isDone()) {
      goal ??= await this.#share(partition, watcher.keys).point;
      const isFeedThere = goal !== undefined && (await feedOf(partition)?.reaches(goal, limits.confirmMs)) === true;
      // Once the feed is there, only a watcher that reads the log by itself can be short of the goal.
      if (!isDone()) await (isFeedThere ? progress() : sleep(clock, limits.retryMs));
    }
  }

  #share(partition: PartitionId, keys: KeyBounds): SharedPointRequest {
    const name = `${partition} ${rangeName(keys)}`;
    const latest = this.#requests.get(name);
    if (latest?.hasBegun === false) return latest;
    const request: SharedPointRequest = {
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
    return request;
  }

  async #ask(partition: PartitionId, keys: KeyBounds): LeaderPoint {
    const { point, clock, limits } = this.#ports;
    // Under load, locks outlast the time that a leader has to respond. Requests with one deadline share a call.
    const deadlineAt = Math.ceil(clock.monotonicMs()) + limits.contactMs;
    const outcome = await unlockedPoint(point, partition, deadlineAt, keys);
    return outcome.type === 'point' ? outcome.point : undefined;
  }
}

function hasReached(watcher: Watcher, partition: PartitionId, goal: ChangePoint | undefined): boolean {
  const { generation, index } = watcher.at(partition);
  return goal?.generation === generation && index >= goal.index;
}
