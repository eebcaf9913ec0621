/**
 * Answers the linearizable reads that go to storage: pages of a key range, and lease queries.
 *
 * A read holds one of the node's slots only while storage works for it, not while it waits for a lock or for a
 * log entry. Storage ends a page once half of the read's time is used, so a slow disk gives short pages. A read that
 * still runs out of time says why, shortly before the router would report `no_leader`.
 */
import { successor } from '../../../base/bytes.ts';
import type { RangeRecord } from '../../../core/kv/range-record.ts';
import { isRestoring } from '../../../core/kv/restore-record.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { KeyRange, RangePage, StatePosition, StateReader } from '../../../core/kv/types.ts';
import type { ChangePoint } from '../change-log.ts';
import type { ReplicaLimits } from '../limits.ts';
import { coversRange } from '../lineage.ts';
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';
import type { WaitingRead } from '../pending.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Storage } from '../../../core/ports/storage.ts';
import { nodeAccount } from '../../scheduler/account.ts';
import type { RangeRead, RangeSlot, RangeSlots } from '../../scheduler/range-queue.ts';
import type { KeyLockQueue } from '../write/lock-queue.ts';
import { removeExpired, type Propose } from './expired-keys.ts';
import { readLeases } from './lease-reads.ts';
import type { RangeChecks } from './range-checks.ts';

type Read = WaitingRead<ReplicaOutcome>;
type RangeQuery = Exclude<Read['query'], { readonly type: 'key' | 'point' | 'unchanged' | 'collect' | 'view' }>;
type PageQuery = Extract<RangeQuery, { type: 'range' }>;

export interface RangeReadsOptions {
  readonly outcomes: Outcomes;
  readonly partition: PartitionId;
  readonly state: StateReader;
  readonly storage: Pick<Storage, 'values' | 'leaseIndex'>;
  readonly slots: RangeSlots;
  readonly clock: Clock;
  /** Log time now, ms. */
  readonly now: () => number;
  /** The log time of the newest applied command, ms. */
  readonly appliedTime: () => number;
  readonly limits: Pick<ReplicaLimits, 'pendingRequestsMax' | 'sweepItemsMax' | 'tickMs'>;
  readonly term: () => number;
  /** The applied position. */
  readonly point: () => ChangePoint;
  readonly position: () => StatePosition;
  readonly range: () => RangeRecord;
  /** False once the replica has lost its leadership or stopped. */
  readonly leads: () => boolean;
  readonly locks: KeyLockQueue;
  readonly propose: Propose;
  /** Called for a corrupt record, which no other component would notice. */
  readonly onFailure: (error: unknown) => void;
}

/** A read, and when it stops waiting for a slot, storage or a log entry. */
interface TimedRead extends Read {
  readonly giveUpAt: number;
  readonly keys: number;
}

/** What a range read must do before it can return a page. */
type BlockedRead =
  | { readonly type: 'expired' }
  | { readonly type: 'locked'; readonly range: KeyRange; readonly isStalled: boolean };

const leaseScanKeys = 128;

const tooSlow = "the partition's leader is too slow to read the range within the timeout; retry, or raise the timeout";

export class RangeReads {
  readonly #options: RangeReadsOptions;
  readonly #checks: RangeChecks;
  #waitingForSlots = 0;
  /** The clock checkpoint in flight, which concurrent reads share. */
  #checkpoint: Promise<unknown> | undefined;

  constructor(options: RangeReadsOptions, checks: RangeChecks) {
    this.#options = options;
    this.#checks = checks;
  }

  answer(query: RangeQuery, request: Read): void {
    const { clock, limits } = this.#options;
    const leftMs = request.deadlineAt - clock.monotonicMs();
    // A node that is too slow for a read also runs its timers late.
    const marginMs = Math.min(Math.max(2 * limits.tickMs, leftMs / 10), leftMs / 4);
    const read = { giveUpAt: request.deadlineAt - marginMs, keys: keysOf(query), ...request };
    const reading = query.type === 'range' ? this.#readRange(query, read) : this.#readLeases(query, read);
    void reading.catch((error: unknown) => this.#failedBy(error)).then(request.answer);
  }

  /**
   * Returns the range as it was at one applied index, and leaves the removal of its expired keys to the sweeper.
   *
   * Safety: a page omits a key only if it had expired by the log time of an applied entry. Every later entry has at
   * least that time, under any leader, so none can see or renew the key. If a key expired after that, an entry in flight
   * still could. The read then commits the current time, and starts again.
   *
   * - A mark stays exact, because an omitted key returns only by a write, which its check finds in the log.
   * - A watch misses nothing. It may get the `expire` event of a key that its listing omitted, which changes no copy.
   *
   * The loop terminates: a checkpoint that is proposed after the read began is stamped at `beganAt` or later.
   */
  async #readRange(query: PageQuery, read: TimedRead): Promise<ReplicaOutcome> {
    const beganAt = this.#options.now();
    const attempt = (): Promise<ReplicaOutcome | BlockedRead> =>
      this.#inSlot(read, () => this.#readPage(query, beganAt, read));
    for (let found = await attempt(); ;) {
      if (found.type === 'locked') found = await this.#whenUnlocked(found, read, attempt);
      else if (found.type === 'expired') found = (await this.#inTime(this.commitTime(read), read)) ?? (await attempt());
      else return found;
    }
  }

  /**
   * Reads at most up to the first key that a stalled transaction has locked.
   *
   * Safety: locks are checked in the same turn in which storage takes its snapshot, so no key in the part that is read
   * is locked. A page says nothing about the keys beyond its end, so their locks do not matter. The same turn
   * checks the partition's range, which a split may have narrowed while the read waited.
   */
  async #readPage(query: PageQuery, beganAt: number, { giveUpAt }: TimedRead): Promise<ReplicaOutcome | BlockedRead> {
    const { partition, storage, clock, limits, outcomes } = this.#options;
    const whole = query.range;
    const owned = this.#options.range();
    if (!coversRange(owned, query)) return outcomes.moved();
    const lockedAt = this.#firstLock(whole, this.#options.locks.scanStalledMs());
    const range = lockedAt === undefined ? whole : before(whole, lockedAt);
    if (this.#firstLock(range, -Infinity) !== undefined) return { type: 'locked', range, isStalled: false };
    // Safety: a position taken after the snapshot could include a change that is neither in the page nor checked later.
    const applied = this.#options.position();
    const { generation, index } = applied;
    const appliedTime = this.#options.appliedTime();
    // Safety: an earlier time could show a key that another read has omitted, together with a write that followed it.
    const logTime = Math.max(beganAt, appliedTime);
    const halfTimeAt = (clock.monotonicMs() + giveUpAt) / 2;
    const isLate = (): boolean => clock.monotonicMs() > halfTimeAt;
    const found = await storage.values(partition, {
      expiredBy: logTime,
      expiredMax: limits.sweepItemsMax,
      endsAtExpiryAfter: appliedTime,
      isLate,
      hashMax: owned.moved && owned.to,
      ...range,
    });
    const { values, expired, moreAfter } = found;
    if (expired.some(({ expiresAt }) => expiresAt > appliedTime)) return { type: 'expired' };
    let page: RangePage = { values, moreAfter };
    if (lockedAt !== undefined && moreAfter === undefined) {
      if (range.stopsAtLock === true) page = { values, moreAfter: undefined, lockedAt };
      else if (values.length >= range.limit) page = { values, moreAfter: values.at(-1)?.key };
      else return { type: 'locked', range: through(whole, lockedAt), isStalled: true };
    }
    if (range.countOnly === true) page = { ...page, values: [], counted: (found.counted ?? 0) + values.length };
    if (range.reportsPoint === true) page = { ...page, point: { generation, index } };
    const { since } = query;
    if (since !== undefined) {
      const covered = moreAfter === undefined ? range : through(range, moreAfter);
      // Safety: an expiry takes effect when log time passes it, and the log shows only the later removal of the key.
      const isUnchanged =
        expired.every(({ expiresAt }) => expiresAt <= since.logTime) &&
        ((since.generation === generation && since.index === index) ||
          (await this.#checks.isUnchanged(covered, { since, applied }, { deadlineAt: halfTimeAt })));
      page = { ...page, checked: { generation, index, logTime: applied.logTime, isUnchanged } };
    }
    return { type: 'values', origin: outcomes.origin(), page, logTime };
  }

  /** The first key, in the direction of reading, that has been locked for at least `ageMs`. */
  #firstLock({ from, to, reverse }: KeyRange, ageMs: number): Buffer | undefined {
    const table = this.#options.state.transactions();
    if (!table.hasLocks) return undefined;
    const [low, high, lockedBy] = [lockName(from), to && lockName(to), this.#options.now() - ageMs];
    let first: string | undefined;
    for (const [name, { at }] of table.locks()) {
      if (at > lockedBy || name < low || (high !== undefined && name >= high)) continue;
      if (first === undefined || name < first !== reverse) first = name;
    }
    return first === undefined ? undefined : Buffer.from(first, 'latin1');
  }

  /** Calls `attempt` in the turn in which the range is unlocked, or once a lock stalls that the page may not need. */
  #whenUnlocked<Found>(
    { range, isStalled }: Extract<BlockedRead, { type: 'locked' }>,
    read: Read,
    attempt: () => Promise<Found>,
  ): Promise<Found | ReplicaOutcome> {
    const { deadlineAt } = read;
    return new Promise((resolve) => {
      const answer = (outcome: ReplicaOutcome): void =>
        resolve(!isStalled && outcome.type === 'conflict' && outcome.stalled === true ? attempt() : outcome);
      const request = { deadlineAt, answer, failOnStall: !isStalled || read.failOnStall };
      this.#options.locks.whenRangeUnlocked(range, request, () => resolve(attempt()));
    });
  }

  /** Proposes a sweep without keys. Resolves with undefined when the range should be read again. */
  commitTime({ deadlineAt }: Pick<Read, 'deadlineAt'>): Promise<ReplicaOutcome | undefined> {
    // Another read's failure, such as its timeout, is not this one's.
    if (this.#checkpoint !== undefined) return this.#checkpoint.then(() => undefined);
    const checkpoint = new Promise<ReplicaOutcome | undefined>((resolve) => {
      removeExpired(this.#options, [], deadlineAt, resolve);
    }).finally(() => (this.#checkpoint = undefined));
    this.#checkpoint = checkpoint;
    return checkpoint;
  }

  /** Safety: a replica that was deposed or removed meanwhile may have lost the state that it read, and missed rows. */
  async #readLeases(request: Extract<RangeQuery, { type: 'leases' }>, read: TimedRead): Promise<ReplicaOutcome> {
    const { state, now, term, range, leads, outcomes } = this.#options;
    const { query } = request;
    // A cleanup finds the children in the records of its leases.
    const isOfWholeRange = query.type === 'list' || (query.type === 'keys' && !query.includeObsolete);
    const isServed = (): boolean => (isOfWholeRange ? coversRange(range(), request) : range().isOpen);
    const readIn = term();
    const work = async (): Promise<ReplicaOutcome> => {
      if (!isServed()) return outcomes.moved();
      const logTime = now();
      const result = await readLeases(this.#options, query, logTime);
      if (term() !== readIn || !leads()) return outcomes.notLeader();
      return isServed() ? outcomes.done(result, logTime) : outcomes.moved();
    };
    if (query.type !== 'records') return this.#inSlot(read, work);
    return isRestoring(state.restoreRecord()) ? outcomes.restoring() : work();
  }

  /** Starts `work` in this turn if a slot is free. Safety: a replica that stopped meanwhile may have lost its state. */
  async #inSlot<Found extends ReplicaOutcome | BlockedRead>(
    read: TimedRead,
    work: () => Promise<Found>,
  ): Promise<Found | ReplicaOutcome> {
    const { state, slots, leads, outcomes } = this.#options;
    const wanted = { account: read.account ?? nodeAccount, keys: read.keys, giveUpAt: read.giveUpAt };
    const slot = slots.maybeTake(wanted) ?? (await this.#waitForSlot(wanted));
    if (typeof slot === 'string') return outcomes.overloaded(slot);
    const run = async (): Promise<Found | ReplicaOutcome> => {
      let found: Found | undefined;
      try {
        if (!leads()) return outcomes.notLeader();
        return isRestoring(state.restoreRecord()) ? outcomes.restoring() : (found = await work());
      } finally {
        slot.release(found === undefined ? 0 : keysVisited(found, read.keys));
      }
    };
    return this.#inTime(run(), read);
  }

  async #waitForSlot(wanted: RangeRead): Promise<RangeSlot | string> {
    const { slots, limits } = this.#options;
    if (this.#waitingForSlots >= limits.pendingRequestsMax) {
      return `${this.#waitingForSlots} range reads are waiting on this partition`;
    }
    this.#waitingForSlots += 1;
    return slots.wait(wanted).finally(() => (this.#waitingForSlots -= 1));
  }

  /** Work that is late continues and keeps its slot, but the read no longer waits for it. */
  #inTime<Found>(work: Promise<Found>, { giveUpAt }: TimedRead): Promise<Found | ReplicaOutcome> {
    const { clock, leads, outcomes } = this.#options;
    return new Promise((resolve) => {
      const delayMs = Math.max(0, Math.floor(giveUpAt - clock.monotonicMs()));
      const cancelTimer = clock.after(delayMs, () =>
        resolve(leads() ? outcomes.overloaded(tooSlow) : outcomes.notLeader()),
      );
      const end = (found: Found | ReplicaOutcome): void => {
        cancelTimer();
        resolve(found);
      };
      work.then(end, (error: unknown) => end(this.#failedBy(error)));
    });
  }

  /** Any error but corruption means that storage has failed or closed, which stops the node. */
  #failedBy(error: unknown): ReplicaOutcome {
    if (error instanceof Error && error.name === 'StorageCorruption') this.#options.onFailure(error);
    return this.#options.outcomes.notLeader();
  }
}

/** The most keys that a read visits. A scan of the lease index usually finds a few. */
function keysOf(read: RangeQuery): number {
  if (read.type === 'range') return read.range.limit;
  return read.query.type === 'list' ? read.query.limit : leaseScanKeys;
}

/** A page that ends early has passed large values or expired keys, and counts as full. */
function keysVisited(found: ReplicaOutcome | BlockedRead, keysMax: number): number {
  if (found.type !== 'values') return keysMax;
  const { values, counted = values.length, moreAfter } = found.page;
  return moreAfter === undefined ? counted : keysMax;
}

/** The part of a range up to and including `last`, in the direction of reading. */
function through(range: KeyRange, last: Uint8Array): KeyRange {
  return range.reverse ? { ...range, from: last } : { ...range, to: successor(last) };
}

/** The part of a range before `key`, in the direction of reading. */
function before(range: KeyRange, key: Uint8Array): KeyRange {
  return range.reverse ? { ...range, from: successor(key) } : { ...range, to: key };
}
