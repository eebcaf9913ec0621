/** Answers the linearizable reads that go to storage: pages of a key range, and lease queries. */
import { isRestoring } from '../../kv/restore-record.ts';
import type { LeaseQuery } from '../../kv/leases.ts';
import type { KeyRange, StateReader } from '../../kv/types.ts';
import type { ReplicaLimits, ReplicaOutcome } from '../options.ts';
import type { WaitingRead } from '../pending.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PartitionId } from '../../ports/ids.ts';
import type { Storage } from '../../ports/storage.ts';
import type { LockQueue } from '../write/lock-queue.ts';
import { removeExpired, type Propose } from './expired-keys.ts';
import { readLeases } from './lease-reads.ts';
import { markLeased } from './leased-marks.ts';

type Read = WaitingRead<ReplicaOutcome>;
type RangeQuery = Exclude<Read['query'], { readonly type: 'key' | 'point' }>;

export interface RangeReadsOptions {
  readonly partition: PartitionId;
  readonly state: StateReader;
  readonly storage: Pick<Storage, 'values' | 'leaseIndex'>;
  readonly clock: Clock;
  /** Log time now, ms. */
  readonly now: () => number;
  readonly limits: Pick<ReplicaLimits, 'rangeReadsMax' | 'sweepItemsMax'>;
  /** The current term. */
  readonly term: () => number;
  readonly locks: LockQueue;
  readonly propose: Propose;
  /** Called for a corrupt record, which no other component would notice. */
  readonly onFailure: (error: unknown) => void;
}

const notLeader: ReplicaOutcome = { type: 'not_leader' };
const restoring: ReplicaOutcome = { type: 'restoring' };

export class RangeReads {
  readonly #options: RangeReadsOptions;
  #rangeReads = 0;

  constructor(options: RangeReadsOptions) {
    this.#options = options;
  }

  answer(query: RangeQuery, read: Read): void {
    const { rangeReadsMax } = this.#options.limits;
    const scans = query.type === 'range' || query.query.type !== 'records';
    if (scans && this.#rangeReads >= rangeReadsMax) {
      const detail = `${rangeReadsMax} range reads are already in flight on this partition`;
      return read.answer({ type: 'overloaded', detail });
    }
    this.#rangeReads += 1;
    const reading =
      query.type === 'range' ? this.#readRange(query.range, read.deadlineAt) : this.#readLeases(query.query);
    void reading
      .catch((error: unknown) => {
        // Otherwise the storage fails or closes: the node stops and says so itself. Nothing has happened for the read.
        if (error instanceof Error && error.name === 'StorageDamage') this.#options.onFailure(error);
        return notLeader;
      })
      .then((outcome) => {
        this.#rangeReads -= 1;
        read.answer(outcome);
      });
  }

  /**
   * Returns the range as it was at one applied index. Safety: a page with expired keys is read again after their removal.
   * Leaving them out instead would be wrong if an entry in flight still saw or renewed one and also changed another key.
   *
   * The loop ends: entries after the first removal are stamped at `logTime` or later, so they add no key that expires
   * by then, and the range shrinks to the first page.
   */
  async #readRange(requested: KeyRange, deadlineAt: number): Promise<ReplicaOutcome> {
    const { partition, state, storage, clock, now, limits, term } = this.#options;
    const logTime = now();
    let moreAfter: Uint8Array | undefined;
    while (clock.monotonicMs() < deadlineAt) {
      if (isRestoring(state.restoreRecord())) return restoring;
      const range = moreAfter === undefined ? requested : through(requested, moreAfter);
      const snapshot = { needsMarks: false };
      const found = await this.#whenUnlocked(range, deadlineAt, () => {
        // Checked in the same turn in which the read takes its snapshot.
        snapshot.needsMarks = range.markLeased === true && state.leaseCount() > 0;
        return storage.values(partition, { ...range, dueBy: logTime, dueMax: limits.sweepItemsMax });
      });
      if ('type' in found) return found;
      moreAfter = found.moreAfter ?? moreAfter;
      const { values, due } = found;
      if (due.length === 0) {
        const page = snapshot.needsMarks ? markLeased(state, { values, moreAfter }, range) : { values, moreAfter };
        return { type: 'values', term: term(), page, logTime };
      }
      const failure = await new Promise<ReplicaOutcome | undefined>((resolve) => {
        removeExpired(this.#options.propose, due, deadlineAt, resolve);
      });
      if (failure !== undefined) return failure;
    }
    return notLeader;
  }

  /** Starts `read`, which sees the state as of its call, at a moment when no key in the range is locked. */
  #whenUnlocked<Page>(range: KeyRange, deadlineAt: number, read: () => Promise<Page>): Promise<Page | ReplicaOutcome> {
    const { state, locks } = this.#options;
    if (!state.transactions().hasLocks) return read();
    return new Promise((answer) => locks.whenRangeUnlocked(range, { deadlineAt, answer }, () => answer(read())));
  }

  /** Safety: a replica that was deposed meanwhile may have replaced the state that it was reading, and missed rows. */
  async #readLeases(query: LeaseQuery): Promise<ReplicaOutcome> {
    const { state, now, term } = this.#options;
    if (isRestoring(state.restoreRecord())) return restoring;
    const [logTime, readIn] = [now(), term()];
    const result = await readLeases(this.#options, query, logTime);
    return term() === readIn ? { type: 'result', term: readIn, result, replayed: false, logTime } : notLeader;
  }
}

/** The part of a range up to and including `last`, in the direction of reading. */
function through(range: KeyRange, last: Uint8Array): KeyRange {
  return range.reverse ? { ...range, from: last } : { ...range, to: Buffer.concat([last, Buffer.of(0)]) };
}
