/**
 * Holds the requests on a leader that need keys which a transaction has locked, and resumes them in order of arrival.
 *
 * Locks are checked when a command is applied, so this queue is not what keeps writes safe. It keeps them fair: a
 * waiting request claims its keys, and later writes of those keys queue behind it. A request that waits for a stalled
 * transaction claims nothing, so that one unavailable partition does not block keys that no transaction has locked.
 *
 * It also keeps a hot key productive. The first waiter of a long queue is the one with the least time left, and a
 * transaction that locks the key too late to finish wastes the turn. So a write resumes only with enough time left, and
 * is refused on arrival if the queue ahead of it would use that time up.
 */
import { decodeCommand, encodeCommand } from '../../../core/kv/command.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';
import type { Intent } from '../../../core/kv/intents.ts';
import { lockName, type ReadonlyTransactionTable } from '../../../core/kv/transaction-table.ts';
import type { KeyRange, StateReader, StateWrite } from '../../../core/kv/types.ts';
import type { Clock } from '../../../base/clock.ts';
import type { ReplicaLimits } from '../limits.ts';
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';
import type { Waiting } from '../pending.ts';
import type { WriteConditions } from './conditions.ts';
import { KeyQueues, queueSlotsFor, type KeyQueue, type QueueMember } from './key-queues.ts';

export interface KeyLockQueueOptions {
  readonly outcomes: Outcomes;
  readonly state: Pick<StateReader, 'transactions'>;
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  /** Log time in ms. */
  readonly now: () => number;
  readonly leads: () => boolean;
  readonly limits: Pick<ReplicaLimits, 'tickMs' | 'limitFactor'>;
  readonly farthestMs: () => number;
  readonly onWait: () => void;
}

/** The node's count of writes that wait for its disk. A write is not counted while it waits for a lock. */
export interface DiskLoad {
  suspend(): void;
  resume(): void;
}

export interface LockedWrite extends LockQueueRequest, WriteConditions {
  readonly body: Buffer;
  readonly load: DiskLoad | undefined;
}

/** Makes one attempt. Each has its own `body` and `answer`. */
export type ProposeWrite<Write> = (body: Buffer, write: Write, answer: LockQueueRequest['answer']) => void;

type LockQueueRequest = Waiting<ReplicaOutcome>;
type LockKeyBounds = Pick<KeyRange, 'from' | 'to'>;
type IntentLock = readonly [name: string, holder: Intent];

/** Lock names with `from` <= name < `to`. */
interface LockNameRange {
  readonly from: string;
  readonly to: string | undefined;
}

interface LockWaiter extends LockQueueRequest, QueueMember {
  readonly arrival: number;
  readonly load?: DiskLoad | undefined;
  /** The locks that it waits for now. */
  readonly locks: (table: ReadonlyTransactionTable) => readonly IntentLock[];
  readonly resume: () => void;
  /** The keys of a write, sorted. It claims them, and yields to the claims of earlier waiters. */
  readonly names?: readonly string[];
  /** The range of a scan, which claims it against prepares only. */
  readonly range?: LockNameRange;
  /** The caller did not name the locked key, and may not be allowed to know it. */
  readonly hidesKey?: boolean;
  /** Set for a step whose transaction holds locks in another partition: how long it may wait. */
  readonly waitMsMax?: number | undefined;
  /** The oldest of `locks`, cached for as long as it is held. */
  lock?: IntentLock | undefined;
  /** A prepare that was proposed keeps its claim until it is applied. */
  inFlight?: boolean;
}

interface WaitLimits {
  /** Monotonic ms. It precedes the deadline, at which the router would report an unknown outcome. */
  readonly waitsUntil: number;
  /** The earlier limit that applies once transactions are seen to take turns on the key. */
  readonly queuesUntil: number;
}

interface LockQueueEntry extends WaitLimits {
  readonly waiter: LockWaiter;
  readonly queue: KeyQueue;
  /** Log time. */
  readonly queuedAt: number;
}

/** A transaction that has held its locks this long counts as stalled, and this long after its timeout as stuck. */
export const stalledMs = 500;
/** Between distant nodes, a healthy transaction holds its locks for three steps of two round trips. */
const heldRoundTrips = 6;
/** A stuck transaction may last for hours, and each waiter also occupies an HTTP and a peer request slot. */
const stuckSlotsMax = 256;

/** The share of its time that a write keeps in reserve in a moving queue, for steps that are slower than usual. */
const reserveShare = 0.35;

export class KeyLockQueue {
  readonly #options: KeyLockQueueOptions;
  /** In order of arrival. */
  #entries: LockQueueEntry[] = [];
  readonly #queues: KeyQueues;
  readonly #claimedNames = new Set<string>();
  #claimedRanges: LockNameRange[] = [];
  #stuckSlots = 0;
  #arrivals = 0;

  constructor(options: KeyLockQueueOptions) {
    this.#options = options;
    this.#queues = new KeyQueues(options.limits.limitFactor);
  }

  /**
   * `stalledMs` for a scan, which later transactions overtake once it has lost its claim. The scan itself must use the
   * same value, or it would retry without end at a lock that only this queue counts as stalled.
   */
  scanStalledMs(): number {
    return stalledMs + heldRoundTrips * this.#options.farthestMs();
  }

  /** Proposes a write, and proposes it again for as long as it finds its keys locked. */
  write<Write extends LockedWrite>(write: Write, propose: ProposeWrite<Write>): void {
    const { state, leads } = this.#options;
    const arrival = (this.#arrivals += 1);
    // A write of a locked key stays out of the log, where it would also fail the writes that share its entry.
    if (this.#entries.length > 0 || (leads() && state.transactions().hasLocks)) {
      const waiter = this.#writer(write, arrival, propose);
      const name = this.#blockedOn(waiter);
      if (name !== undefined) return this.#enqueue(waiter, name);
    }
    const settle = (outcome: ReplicaOutcome): void => {
      if (isLocked(outcome)) this.#wait(this.#writer(write, arrival, propose));
      else write.answer(outcome);
    };
    propose(write.body, write, settle);
  }

  /** This and the next two methods call `resume` when the state may be read, or else respond to `request`. */
  whenUnlocked(key: Uint8Array, request: LockQueueRequest, resume: () => void): void {
    const name = lockName(key);
    this.#read(request, { resume, locks: (table) => locksOn(table, [name]) });
  }

  whenRangeUnlocked(keys: LockKeyBounds, request: LockQueueRequest, resume: () => void): void {
    const range = nameRange(keys);
    this.#read(request, { resume, locks: (table) => locksIn(table, range), range });
  }

  /** Waits for the current intents, not for later ones. With `keys`, only for those that lock one of them. */
  afterIntents(request: LockQueueRequest, resume: () => void, keys?: LockKeyBounds): void {
    const range = keys === undefined ? { from: '', to: undefined } : nameRange(keys);
    const existing = locksIn(this.#options.state.transactions(), range);
    const locks = (table: ReadonlyTransactionTable): IntentLock[] => existing.filter((lock) => isHeld(table, lock));
    this.#read(request, { resume, locks, hidesKey: keys === undefined });
  }

  /** Called after each entry, so that a read sees its keys unlocked even if the next entry locks them again. */
  applied(writes: readonly StateWrite[]): void {
    if (this.#entries.length > 0 && writes.some(({ type }) => type === 'transaction')) this.#advance();
  }

  tick(): void {
    if (this.#entries.length > 0) this.#advance();
  }

  /** The replica has stopped or lost its leadership. A write that is in the log gets its response from there. */
  clear(): void {
    const waiting = this.#entries.filter(({ waiter }) => waiter.inFlight !== true);
    this.#entries = this.#entries.filter(({ waiter }) => waiter.inFlight === true);
    this.#claimedNames.clear();
    this.#claimedRanges = [];
    this.#stuckSlots = 0;
    for (const entry of waiting) this.#reject(entry, this.#options.outcomes.notLeader());
  }

  #read(request: LockQueueRequest, parts: Pick<LockWaiter, 'locks' | 'resume' | 'range' | 'hidesKey'>): void {
    const { deadlineAt, answer, failOnStall } = request;
    const arrival = (this.#arrivals += 1);
    this.#wait({ deadlineAt, answer, failOnStall, arrival, slots: 1, isPrepare: false, ...parts });
  }

  #writer<Write extends LockedWrite>(write: Write, arrival: number, propose: ProposeWrite<Write>): LockWaiter {
    const { clock, limits } = this.#options;
    const { body, deadlineAt, answer, load, failOnStall } = write;
    const { command, dedup } = decodeCommand(body);
    const prepare = command.type === 'two_phase' && command.step === 'prepare' ? command : undefined;
    // A commit's transaction holds locks in higher partitions, so waiting here could deadlock.
    const neverWaits = prepare?.waits === false || (command.type === 'two_phase' && command.step === 'commit');
    const names = anyCommand.keys(command).map(lockName).sort();
    const resume = (): void => {
      // The log may hold the body of an earlier attempt, and a proposal is stamped in place.
      if (prepare === undefined) return propose(Buffer.from(body), write, settle);
      // The coordinator gives up at the deadline, so a longer timeout would only keep the keys locked.
      const leftMs = Math.max(0, Math.ceil(deadlineAt - clock.monotonicMs()));
      const timeoutMs = Math.min(prepare.timeoutMs, leftMs + limits.tickMs);
      propose(encodeCommand({ ...prepare, timeoutMs }, dedup), write, settle);
    };
    const settle = (outcome: ReplicaOutcome): void => {
      if (waiter.inFlight === true) this.#remove(waiter);
      if (isLocked(outcome)) this.#wait(waiter, true);
      else answer(outcome);
      if (waiter.isPrepare) this.#advance();
    };
    const waiter: LockWaiter = {
      arrival,
      deadlineAt,
      answer,
      load,
      failOnStall,
      names,
      slots: queueSlotsFor(body),
      isPrepare: prepare !== undefined,
      // The home's intent ends after the timeout, so a later turn would be wasted.
      waitMsMax: neverWaits ? 0 : prepare?.id.revision === 0 ? undefined : prepare?.timeoutMs,
      locks: (table) => locksOn(table, names),
      resume,
    };
    return waiter;
  }

  /** Nothing blocks a write that only shared its entry with a locked one. A write that `hadTurn` keeps its place. */
  #wait(waiter: LockWaiter, hadTurn = false): void {
    const name = this.#blockedOn(waiter);
    if (name === undefined) waiter.resume();
    else if (hadTurn && waiter.waitMsMax !== 0) this.#insert(waiter, name);
    else this.#enqueue(waiter, name);
  }

  #enqueue(waiter: LockWaiter, name: string): void {
    const { clock, onWait } = this.#options;
    if (waiter.waitMsMax === 0) return waiter.answer(this.#conflict(waiter, name));
    onWait();
    const { prepares = 0, holdMs = 0 } = this.#queues.find(name) ?? {};
    const turnAt = clock.monotonicMs() + prepares * holdMs;
    const isTooLate =
      waiter.names !== undefined && turnAt + workMs(waiter, holdMs) > this.#limitsOf(waiter).queuesUntil;
    if (isTooLate || !this.#queues.hasCapacity(name, waiter) || !this.#mayStay(waiter)) {
      return waiter.answer(this.#conflict(waiter, name));
    }
    this.#insert(waiter, name);
  }

  #insert(waiter: LockWaiter, name: string): void {
    const { clock, limits, leads } = this.#options;
    if (!leads()) return waiter.answer(this.#options.outcomes.notLeader());
    const entry = {
      waiter,
      queue: this.#queues.join(name, waiter),
      queuedAt: this.#options.now(),
      ...this.#limitsOf(waiter),
    };
    this.#entries.splice(this.#entries.findLastIndex((one) => one.waiter.arrival < waiter.arrival) + 1, 0, entry);
    waiter.load?.suspend();
    this.#claim(waiter);
    // Ticks are too coarse for a short deadline.
    const waitMs = entry.waitsUntil - clock.monotonicMs();
    if (waitMs < 2 * limits.tickMs) clock.after(Math.max(0, Math.ceil(waitMs)), () => this.tick());
  }

  #limitsOf({ deadlineAt, names, waitMsMax = Infinity }: LockWaiter): WaitLimits {
    const { clock, limits } = this.#options;
    const nowMs = clock.monotonicMs();
    const leftMs = Math.min(deadlineAt - nowMs, waitMsMax);
    const waitsUntil = nowMs + leftMs - Math.min(2 * limits.tickMs, leftMs / 2);
    return { waitsUntil, queuesUntil: waitsUntil - (names === undefined ? 0 : reserveShare * (waitsUntil - nowMs)) };
  }

  /** Resumes every waiter that nothing blocks, refuses those that are out of time, and rebuilds the claims. */
  #advance(): void {
    const { state, clock, now } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#queues.observe(state.transactions(), now());
    this.#claimedNames.clear();
    this.#claimedRanges = [];
    this.#stuckSlots = 0;
    const ready: LockWaiter[] = [];
    const refused: LockQueueEntry[] = [];
    this.#entries = this.#entries.filter((entry) => {
      const { waiter, queue, waitsUntil, queuesUntil } = entry;
      if (waiter.inFlight !== true) {
        const isBlocked = this.#blockedOn(waiter) !== undefined;
        const isTooLate = nowMs + workMs(waiter, queue.holdMs) >= (queue.holdMs > 0 ? queuesUntil : waitsUntil);
        if (
          isBlocked
            ? isTooLate || !this.#mayStay(waiter) || this.#mayBeOrphan(entry)
            : isTooLate && waiter.names !== undefined
        ) {
          refused.push(entry);
          return false;
        }
        if (!isBlocked) {
          ready.push(waiter);
          waiter.load?.resume();
          if (!waiter.isPrepare) {
            this.#queues.leave(queue, waiter);
            return false;
          }
          waiter.inFlight = true;
        }
      }
      this.#claim(waiter);
      return true;
    });
    for (const entry of refused) this.#reject(entry, this.#conflict(entry.waiter, entry.queue.name));
    for (const waiter of ready) waiter.resume();
  }

  /** The key that the waiter must wait for now, if any. Updates `waiter.lock`. */
  #blockedOn(waiter: LockWaiter): string | undefined {
    const table = this.#options.state.transactions();
    if (waiter.lock === undefined || !isHeld(table, waiter.lock)) waiter.lock = oldest(waiter.locks(table));
    const isClaimed = (name: string): boolean =>
      this.#claimedNames.has(name) || (waiter.isPrepare && this.#claimedRanges.some((range) => contains(range, name)));
    return waiter.lock?.[0] ?? waiter.names?.find(isClaimed);
  }

  /** A transaction that waited for a stuck one would keep its keys in other partitions locked meanwhile. */
  #mayStay(waiter: LockWaiter): boolean {
    if (this.#failsOnStall(waiter)) return false;
    if (!this.#waitsForStuck(waiter)) return true;
    return waiter.waitMsMax === undefined && this.#stuckSlots + waiter.slots <= stuckSlotsMax;
  }

  /**
   * A holder that times out has probably lost its coordinator, whose other prepares would each lock the key for another
   * timeout. So the prepares that have waited for it are refused, and live coordinators send theirs again.
   */
  #mayBeOrphan({ waiter: { isPrepare, lock }, queuedAt }: LockQueueEntry): boolean {
    if (!isPrepare || lock === undefined) return false;
    const overdueAt = lock[1].at + lock[1].timeoutMs;
    return this.#options.now() >= overdueAt && queuedAt + stalledMs <= overdueAt;
  }

  #failsOnStall(waiter: LockWaiter): boolean {
    return waiter.failOnStall === true && this.#waitsForStalled(waiter);
  }

  #waitsForStalled({ lock, range }: LockWaiter): boolean {
    if (lock === undefined) return false;
    return this.#options.now() - lock[1].at >= (range === undefined ? stalledMs : this.scanStalledMs());
  }

  #waitsForStuck({ lock }: LockWaiter): boolean {
    return lock !== undefined && this.#options.now() - lock[1].at >= lock[1].timeoutMs + stalledMs;
  }

  #claim(waiter: LockWaiter): void {
    const { names = [], range } = waiter;
    if (this.#waitsForStuck(waiter)) this.#stuckSlots += waiter.slots;
    if (this.#waitsForStalled(waiter)) return;
    for (const name of names) this.#claimedNames.add(name);
    if (range !== undefined) this.#claimedRanges.push(range);
  }

  /** Names the lock that the waiter is blocked on, or else `name`. */
  #conflict(waiter: LockWaiter, name: string): ReplicaOutcome {
    return {
      type: 'conflict',
      partition: this.#options.outcomes.partition,
      ...(waiter.hidesKey !== true && { key: Buffer.from(waiter.lock?.[0] ?? name, 'latin1') }),
      ...(this.#failsOnStall(waiter) && { stalled: true }),
    };
  }

  /** For a prepare that has left the log. */
  #remove(waiter: LockWaiter): void {
    const at = this.#entries.findIndex((entry) => entry.waiter === waiter);
    for (const { queue } of this.#entries.splice(at, 1)) this.#queues.leave(queue, waiter);
    waiter.inFlight = false;
  }

  /** `entry` is no longer in the list. */
  #reject({ waiter, queue }: LockQueueEntry, outcome: ReplicaOutcome): void {
    this.#queues.leave(queue, waiter);
    waiter.load?.resume();
    waiter.answer(outcome);
  }
}

/** The time that a waiter needs once it resumes. A transaction holds a key for at least two commits. */
function workMs({ isPrepare, names }: LockWaiter, holdMs: number): number {
  return holdMs * (isPrepare ? 1.5 : names === undefined ? 0 : 0.5);
}

function isLocked(outcome: ReplicaOutcome): boolean {
  return outcome.type === 'done' && outcome.result.type === 'locked';
}

function isHeld(table: ReadonlyTransactionTable, [name, holder]: IntentLock): boolean {
  return table.holderOf(name) === holder;
}

function oldest(locks: readonly IntentLock[]): IntentLock | undefined {
  return locks.reduce((one, other) => (one === undefined || other[1].at < one[1].at ? other : one), locks[0]);
}

function locksOn(table: ReadonlyTransactionTable, names: readonly string[]): IntentLock[] {
  const locks: IntentLock[] = [];
  for (const name of names) {
    const holder = table.holderOf(name);
    if (holder !== undefined) locks.push([name, holder]);
  }
  return locks;
}

function locksIn(table: ReadonlyTransactionTable, range: LockNameRange): IntentLock[] {
  return [...table.locks()].filter(([name]) => contains(range, name));
}

function nameRange({ from, to }: LockKeyBounds): LockNameRange {
  return { from: lockName(from), to: to && lockName(to) };
}

function contains({ from, to }: LockNameRange, name: string): boolean {
  return name >= from && (to === undefined || name < to);
}
