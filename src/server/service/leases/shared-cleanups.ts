/**
 * Lets concurrent revokes share their listings and log entries. They collect while the previous ones of their partition
 * list their keys. That involves no other node, so a revoke never waits for the round trip of another.
 *
 * Safety: a revoke succeeds only if a cleanup that included its lease has succeeded. One that is slow or fails may be
 * held up by another lease, so the revoke then runs a cleanup of its own, which any number of nodes may do at once.
 */
import { operationsMax } from '../../../api/limits.ts';
import type { LeaseId } from '../../../core/kv/leases.ts';
import type { ServicePorts } from '../backend.ts';
import { isRefusal, type Refusal } from '../refusal.ts';
import { beginEnding, cleanUp, guessKeys, type LeaseEndResult } from './cleanup.ts';
import type { EndedLeases, LeasesToEnd } from './end-messages.ts';
import type { LeasePartitions } from './partitions.ts';

/** How long a revoke waits for the cleanup that it shares, and the round trips that it allows in addition. */
const shareMsMax = 200;
const shareRoundTrips = 3;
/** It also allows this multiple of its time so far, because separate cleanups would slow a busy node further. */
const shareLoadFactor = 4;
/** A group has the earliest deadline of its revokes. The others are later by at most this, or this share of the time left. */
const deadlineSlackMs = 25;
const deadlineSlackShare = 0.25;

interface CleanupBatch {
  readonly ids: LeaseId[];
  /** Those of the revoke with the earliest deadline. */
  partitions: LeasePartitions;
  latestDeadlineAt: number;
  /** Set until the group lists its keys. */
  isOpen: boolean;
  readonly listing: Promise<unknown>;
  readonly ending: Promise<LeaseEndResult | Refusal>;
}

export class SharedCleanups {
  readonly #ports: ServicePorts;
  /** By partition and owner: the newest group, until it has listed its keys. */
  readonly #groups = new Map<string, CleanupBatch>();

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /** Ends the leases and deletes their keys. `partitions` has the caller's deadline. */
  readonly end = async (partitions: LeasePartitions, partition: number, leases: LeasesToEnd): Promise<EndedLeases> => {
    const { clock, farthestMs } = this.#ports;
    const startedAt = clock.monotonicMs();
    const group = this.#groupFor(partitions, partition, leases);
    group.ids.push(...leases.ids);
    if (partitions.deadlineAt < group.partitions.deadlineAt) group.partitions = partitions;
    group.latestDeadlineAt = Math.max(group.latestDeadlineAt, partitions.deadlineAt);
    const ending = await group.ending;
    if (isRefusal(ending)) return { records: [], failure: ending };
    if (group.ids.length === leases.ids.length) return { records: ending.records, failure: await ending.cleaning };

    const records = ending.records.filter((record) => leases.ids.some((id) => isSameLease(id, record.id)));
    const isClean = ending.cleaning.then((failure) => failure === undefined);
    const waitMs =
      shareMsMax +
      Math.max(shareRoundTrips * (farthestMs?.() ?? 0), shareLoadFactor * (clock.monotonicMs() - startedAt));
    if ((await partitions.waitFor(isClean, Math.ceil(waitMs))) === true) return { records, failure: undefined };
    return { records, failure: await cleanUp(partitions, partition, records) };
  };

  #groupFor(partitions: LeasePartitions, partition: number, leases: LeasesToEnd): CleanupBatch {
    const { owner } = leases;
    const name = JSON.stringify([partition, owner]);
    const newest = this.#groups.get(name);
    if (newest?.isOpen === true && this.#fits(newest, leases, partitions.deadlineAt)) return newest;

    const ids: LeaseId[] = [];
    // A group does not queue behind one that still waits itself, so it waits for at most one listing.
    const turn = newest?.isOpen === false ? newest.listing : Promise.resolve();
    const listing = turn.then(() => {
      group.isOpen = false;
      return guessKeys(group.partitions, partition, { ids, owner });
    });
    const ending = listing.then((keys) => {
      if (this.#groups.get(name) === group) this.#groups.delete(name);
      return beginEnding(group.partitions, partition, { ids, owner }, keys);
    });
    const group: CleanupBatch = {
      ids,
      partitions,
      latestDeadlineAt: partitions.deadlineAt,
      isOpen: true,
      listing,
      ending,
    };
    this.#groups.set(name, group);
    return group;
  }

  #fits(group: CleanupBatch, { ids }: LeasesToEnd, deadlineAt: number): boolean {
    const earliestAt = Math.min(group.partitions.deadlineAt, deadlineAt);
    const slackMs = Math.max(deadlineSlackMs, deadlineSlackShare * (earliestAt - this.#ports.clock.monotonicMs()));
    const spreadMs = Math.max(group.latestDeadlineAt, deadlineAt) - earliestAt;
    return group.ids.length + ids.length <= operationsMax && spreadMs <= slackMs;
  }
}

function isSameLease(one: LeaseId, other: LeaseId): boolean {
  return one.revision === other.revision && one.home === other.home;
}
