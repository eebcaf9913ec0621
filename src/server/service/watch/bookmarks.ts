/**
 * One round of bookmarks for the watchers of a node.
 *
 * Safety: a bookmark says that nothing is missing. It is sent only after each partition's leader, confirmed by a
 * majority after the round began, has reported a position for the watcher's keys, and everything up to there was
 * delivered. A watcher that gets none for long is disconnected: this node may be isolated, and another may know more.
 */
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { WatchConfig } from '../../../config/config.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Feed } from './feed.ts';
import { mayLackWrites, rangeName, type AskPoint } from './positions.ts';
import type { WatchEnd, Watcher } from './watcher.ts';

export interface BookmarkPorts {
  readonly point: AskPoint;
  readonly clock: Clock;
  readonly limits: Pick<WatchConfig, 'confirmMs' | 'contactMs'>;
}

/** With more watched ranges than this under locks, one request for all keys is tried before one for each range. */
const separateRangesMax = 16;
const allKeys: KeyBounds = { from: Buffer.alloc(0), to: undefined };

export class BookmarkRound {
  readonly #ports: BookmarkPorts;
  readonly #startedAt: number;
  #lastPositionAt: number | undefined;
  /** For each partition whose feed has reached the leader's position: the last response that covers no range. */
  readonly #confirmed = new Map<PartitionId, KvOutcome>();
  /** The responses for ranges that were locked, by partition and `rangeName`. */
  readonly #ranges = new Map<PartitionId, Map<string, KvOutcome>>();

  constructor(ports: BookmarkPorts) {
    this.#ports = ports;
    this.#startedAt = ports.clock.monotonicMs();
  }

  /** Asks the leader for its position, and waits for the feed to get there. Takes at most twice `confirmMs`. */
  async confirm(feed: Feed): Promise<void> {
    const { point, limits } = this.#ports;
    const { partition } = feed;
    const deadlineAt = this.#startedAt + limits.confirmMs;
    let outcome = await point(partition, deadlineAt);
    if (outcome.type !== 'point') return feed.distrustLocal();
    if (lockedRangesOf(feed, outcome).size > separateRangesMax) {
      const unlocked = await point(partition, deadlineAt - limits.confirmMs / 2, allKeys);
      if (unlocked.type === 'point') outcome = unlocked;
    }
    let goal = outcome.point;
    const ranges = new Map<string, KvOutcome>();
    const asked = Array.from(lockedRangesOf(feed, outcome), async ([name, keys]) => {
      const found = await point(partition, deadlineAt, keys);
      ranges.set(name, found);
      if (found.type === 'point' && found.point.index > goal.index) goal = found.point;
    });
    await Promise.all(asked);
    this.#lastPositionAt = this.#ports.clock.monotonicMs();
    if (!(await feed.reaches(goal, limits.confirmMs))) return;
    this.#confirmed.set(partition, outcome);
    this.#ranges.set(partition, ranges);
  }

  /** A quiet feed asks its source to reach a position. That time counts towards the interval, and does not add to it. */
  sinceLastPositionMs(): number {
    return this.#lastPositionAt === undefined ? 0 : this.#ports.clock.monotonicMs() - this.#lastPositionAt;
  }

  /** After `confirm`, sends the watcher a bookmark, or ends it if it has had none for `contactMs`. */
  conclude(watcher: Watcher): void {
    const partitions = [...watcher.partitions()];
    const unconfirmed = partitions.find((partition) => !this.#covers(partition, watcher));
    const missing = unconfirmed ?? partitions.find((partition) => watcher.isBehind(partition));
    if (missing === undefined) {
      watcher.assuredAt = this.#startedAt;
      watcher.bookmark();
    } else if (unconfirmed === undefined && watcher.sink.queuedBytes() > 0) {
      // Its reader is slow. The connection has its own timeout for a reader that takes nothing.
      watcher.assuredAt = this.#startedAt;
    } else if (this.#startedAt - watcher.assuredAt > this.#ports.limits.contactMs) {
      watcher.end(this.#reasonToEnd(missing, watcher));
    }
  }

  #covers(partition: PartitionId, watcher: Watcher): boolean {
    const outcome = this.#confirmed.get(partition);
    if (outcome === undefined) return false;
    return !mayLackWrites(outcome, watcher.keys) || this.#ofRange(partition, watcher)?.type === 'point';
  }

  #reasonToEnd(partition: PartitionId, watcher: Watcher): WatchEnd {
    const outcome = this.#ofRange(partition, watcher);
    if (outcome?.type === 'conflict') return { type: 'failed', outcome };
    const detail = `No leader confirmed the progress of partition ${partition} for ${this.#ports.limits.contactMs} ms`;
    return { type: 'no_contact', detail };
  }

  #ofRange(partition: PartitionId, { keys }: Watcher): KvOutcome | undefined {
    return this.#ranges.get(partition)?.get(rangeName(keys));
  }
}

/** The distinct ranges of a feed's watchers that may contain a locked key. */
function lockedRangesOf(feed: Feed, outcome: KvOutcome): Map<string, KeyBounds> {
  const ranges = new Map<string, KeyBounds>();
  for (const { keys } of feed.watchers) if (mayLackWrites(outcome, keys)) ranges.set(rangeName(keys), keys);
  return ranges;
}
