/**
 * Answers linearizable reads once leadership is confirmed and everything committed before them is applied.
 *
 * Safety: a read reports an expired key as absent only after a log entry has removed it. Otherwise a later leader with a
 * slower clock could return the key again, or a write that was stamped earlier could still find it.
 *
 * Safety: a read waits for the locks on its keys, and a log position for all existing intents. Their transactions may
 * already be acknowledged, and visible in other partitions.
 */
import { encodeCommand } from '../../kv/command.ts';
import type { SweepCommand } from '../../kv/commands/sweep.ts';
import { isRestoring } from '../../kv/restore-record.ts';
import type { LeaseQuery } from '../../kv/leases.ts';
import { isDue, type KeyRange, type StateReader, type Version } from '../../kv/types.ts';
import type { ChangePoint } from '../change-log.ts';
import type { ReplicaLimits, ReplicaOutcome } from '../options.ts';
import type { WaitingRead } from '../pending.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PartitionId } from '../../ports/ids.ts';
import type { Storage } from '../../ports/storage.ts';
import type { LockQueue } from '../write/lock-queue.ts';
import { readLeases } from './lease-reads.ts';
import { markLeased } from './leased-marks.ts';

type Answer = (outcome: ReplicaOutcome) => void;

export interface ReadAnswersOptions {
  readonly partition: PartitionId;
  readonly state: StateReader;
  readonly storage: Pick<Storage, 'values' | 'leaseIndex'>;
  readonly clock: Clock;
  /** Log time now, ms. */
  readonly now: () => number;
  readonly limits: Pick<ReplicaLimits, 'rangeReadsMax' | 'sweepItemsMax'>;
  /** The current one. */
  readonly term: () => number;
  /** Up to where everything is applied here. */
  readonly point: () => ChangePoint;
  readonly locks: Pick<LockQueue, 'whenUnlocked' | 'whenRangeUnlocked' | 'afterIntents'>;
  readonly propose: (body: Buffer, deadlineAt: number, answer: Answer) => void;
  /** Hears of a damaged record: nobody else does. */
  readonly onFailure: (error: unknown) => void;
}

const notLeader: ReplicaOutcome = { type: 'not_leader' };
const restoring: ReplicaOutcome = { type: 'restoring' };

export class ReadAnswers {
  readonly #options: ReadAnswersOptions;
  #rangeReads = 0;

  constructor(options: ReadAnswersOptions) {
    this.#options = options;
  }

  answer(read: WaitingRead<ReplicaOutcome>): void {
    const { query } = read;
    if (query.type === 'key') return this.#answerKey(query.key, read);
    if (query.type === 'point') {
      const { state, term, point, locks } = this.#options;
      if (isRestoring(state.restoreRecord())) return read.answer(restoring);
      const answer = (): void => read.answer({ type: 'point', term: term(), ...point() });
      return query.ignoresIntents === true ? answer() : locks.afterIntents(read, answer);
    }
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
   * The key is read again after its removal, because an earlier entry may have replaced or renewed it. The removal was
   * committed after the read began, so the state is recent enough.
   */
  #answerKey(key: Uint8Array, read: Pick<WaitingRead<ReplicaOutcome>, 'deadlineAt' | 'answer'>): void {
    const { state, now, term, locks } = this.#options;
    if (isRestoring(state.restoreRecord())) return read.answer(restoring);
    if (state.transactions().isLocked(key)) return locks.whenUnlocked(key, read, () => this.#answerKey(key, read));
    const logTime = now();
    const record = state.get(key);
    if (record === undefined || !isDue(record, logTime)) {
      return read.answer({ type: 'value', term: term(), record, logTime });
    }
    this.#removeExpired([{ key, version: versionOf(record) }], read.deadlineAt, (failure) => {
      if (failure === undefined) this.#answerKey(key, read);
      else read.answer(failure);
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
      const expire = due.map((one) => ({ key: one.key, version: versionOf(one) }));
      const failure = await new Promise<ReplicaOutcome | undefined>((resolve) => {
        this.#removeExpired(expire, deadlineAt, resolve);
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

  #removeExpired(expire: SweepCommand['expire'], deadlineAt: number, done: (failure?: ReplicaOutcome) => void): void {
    this.#options.propose(encodeCommand({ type: 'sweep', expire, forget: [] }), deadlineAt, (outcome) => {
      if (outcome.type === 'result') return done();
      // The read itself had no effect, so it may be retried on any node.
      done(outcome.type === 'overloaded' ? outcome : notLeader);
    });
  }
}

/** The part of a range up to and including `last`, in the direction of reading. */
function through(range: KeyRange, last: Uint8Array): KeyRange {
  return range.reverse ? { ...range, from: last } : { ...range, to: Buffer.concat([last, Buffer.of(0)]) };
}

function versionOf({ revision, incarnation }: Version): Version {
  return { revision, incarnation };
}
