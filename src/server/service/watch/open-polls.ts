/**
 * Serves the long polls of one node, which may be this one, from the local replicas. A partition's subscription outlives
 * each poll, so the entries between two polls are skipped too.
 */
import type { Clock } from '../../../base/clock.ts';
import { skippedBytesMax, type Subscription } from '../../../cluster/replica/subscriptions.ts';
import type { WatchConfig } from '../../../config/config.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ChangesResponse } from './changes-messages.ts';
import { noChanges, within, type LocalChanges } from './local-changes.ts';
import type { Poll } from './poll-messages.ts';

export interface OpenPollsPorts {
  readonly local: LocalChanges;
  readonly clock: Clock;
  readonly limits: Pick<WatchConfig, 'pageBytesMax' | 'pollMs'>;
}

type Respond = (found: ChangesResponse) => void;

/** The latest poll of a partition. */
interface ServedPoll {
  readonly poll: Poll;
  readonly subscription: Subscription;
  /** The version of the filter that the subscription has. */
  readonly version: number;
  /** Undefined once the poll has ended. */
  respond: Respond | undefined;
  hasExpired?: true;
}

export class OpenPolls {
  readonly #ports: OpenPollsPorts;
  readonly #latest = new Map<PartitionId, ServedPoll>();
  /** The values of `waitMs` that have a timer. Polls with the same one end together, and so share their messages. */
  readonly #timers = new Set<number>();

  constructor(ports: OpenPollsPorts) {
    this.#ports = ports;
  }

  /** Responds once. A poll that need not wait is answered within the call. */
  open(poll: Poll, respond: Respond): void {
    const { partition, after, filter, goalIndex = Infinity } = poll;
    const earlier = this.#latest.get(partition);
    if (earlier !== undefined && earlier.poll.id >= poll.id) return respond(noChanges(after));
    if (earlier !== undefined) settle(earlier, noChanges(earlier.poll.after));
    const subscription = (earlier && reusedSubscription(earlier, poll)) ?? this.#subscribe(poll);
    if (subscription === undefined) return respond({ type: 'not_here' });
    const served = { poll, subscription, version: typeof filter === 'number' ? filter : filter.version, respond };
    this.#latest.set(partition, served);
    this.#maybeStartTimer(poll.waitMs);
    // The read rejects a position of another generation, which must not wait.
    if (subscription.isDue(goalIndex) || this.#readPage(served).type !== 'changes') return this.#finish(served);
    // The replica calls back within its turn, where a read that finds corruption could not stop it.
    subscription.wait(goalIndex, () => queueMicrotask(() => this.#finish(served)));
  }

  #subscribe({ partition, after, filter }: Poll): Subscription | undefined {
    this.#forget(partition);
    return typeof filter === 'number' ? undefined : this.#ports.local.subscribe(partition, filter.ranges, after.index);
  }

  #forget(partition: PartitionId): void {
    this.#latest.get(partition)?.subscription.close();
    this.#latest.delete(partition);
  }

  #finish(served: ServedPoll): void {
    if (served.respond !== undefined) settle(served, this.#read(served));
  }

  /** Reads up to the first page with a match. */
  #read(served: ServedPoll): ChangesResponse {
    const { poll, subscription } = served;
    const { pageBytesMax } = this.#ports.limits;
    const skipped = { generation: poll.after.generation, index: subscription.through };
    for (let bytes = pageBytesMax; ; bytes += pageBytesMax) {
      const found = this.#readPage(served);
      if (found.type !== 'changes') {
        subscription.close();
        // Another replica may no longer have the entries that were skipped here.
        return skipped.index > poll.after.index ? noChanges(skipped) : found;
      }
      subscription.seek(found.through.index);
      if (found.entries.length > 0 || !subscription.hasUnread || bytes >= skippedBytesMax) return found;
    }
  }

  #readPage({ poll, subscription }: ServedPoll): ChangesResponse {
    const { local, limits } = this.#ports;
    const after = { generation: poll.after.generation, index: subscription.through };
    return within(subscription.ranges, local.changes(poll.partition, after, limits.pageBytesMax));
  }

  #maybeStartTimer(waitMs: number): void {
    const { clock, limits } = this.#ports;
    if (this.#timers.has(waitMs)) return;
    this.#timers.add(waitMs);
    clock.after(Math.min(waitMs, limits.pollMs), () => {
      this.#timers.delete(waitMs);
      for (const served of this.#latest.values()) if (served.poll.waitMs === waitMs) this.#expire(served);
    });
  }

  /** Ends the poll. If no other has followed it by the next timer, the node has stopped polling the partition here. */
  #expire(served: ServedPoll): void {
    if (served.hasExpired === true) return this.#forget(served.poll.partition);
    served.hasExpired = true;
    this.#finish(served);
    this.#maybeStartTimer(served.poll.waitMs);
  }
}

/** Safety: the entries that a subscription has skipped count only for its own filter, and in part for the next. */
function reusedSubscription(earlier: ServedPoll, { after, filter }: Poll): Subscription | undefined {
  const { subscription, version } = earlier;
  if (subscription.isClosed || earlier.poll.after.generation !== after.generation) return undefined;
  subscription.seek(after.index);
  if (typeof filter === 'number') return filter === version ? subscription : undefined;
  if (filter.version === version) return subscription;
  subscription.replaceRanges(filter.ranges, filter.previous === version ? filter.differsAfter : after.index);
  return subscription;
}

function settle(served: ServedPoll, found: ChangesResponse): void {
  const { respond } = served;
  served.respond = undefined;
  respond?.(found);
}
