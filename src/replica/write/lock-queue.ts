/**
 * Holds the requests on a leader that need keys which a transaction has locked, and resumes them in order of arrival.
 *
 * Locks are checked when a command is applied, so this queue is not what keeps writes safe. It keeps them fair: a waiting
 * request claims its keys, and later writes of those keys queue behind it. A request that waits for a stalled transaction
 * claims nothing, so that one unavailable partition does not block keys that no transaction has locked.
 */
import { decodeCommand, settlesTransaction } from '../../kv/command.ts';
import { anyCommand } from '../../kv/commands/table.ts';
import type { Intent } from '../../kv/intents.ts';
import { lockName, type ReadonlyTransactionTable } from '../../kv/transaction-table.ts';
import type { KeyRange, StateReader, StateWrite } from '../../kv/types.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ReplicaLimits, ReplicaOutcome } from '../options.ts';
import type { Waiting } from '../pending.ts';

export interface LockQueueOptions {
  readonly state: Pick<StateReader, 'transactions'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Log time in ms. */
  readonly now: () => number;
  readonly leads: () => boolean;
  readonly limits: Pick<ReplicaLimits, 'tickMs'>;
  readonly onWait: () => void;
  readonly propose: (body: Buffer, deadlineAt: number, answer: (outcome: ReplicaOutcome) => void) => void;
}

type Request = Waiting<ReplicaOutcome>;

type KeyBounds = Pick<KeyRange, 'from' | 'to'>;

/** Lock names with `from` <= name < `to`. */
interface NameRange {
  readonly from: string;
  readonly to: string | undefined;
}

interface Waiter extends Request {
  readonly arrival: number;
  /** The transactions that it waits for now. */
  readonly blockers: (table: ReadonlyTransactionTable) => readonly Intent[];
  readonly resume: () => void;
  /** The keys of a write. It claims them, and yields to the claims of earlier waiters. */
  readonly names?: readonly string[];
  /** The range of a scan, which claims it against prepares only. */
  readonly range?: NameRange;
  readonly isPrepare?: boolean;
  /** A prepare that was proposed keeps its claim until it is applied. */
  inFlight?: boolean;
}

const waitersMax = 1024;
/** A transaction that has held its locks this long counts as stalled. */
const stalledMs = 500;

const conflict: ReplicaOutcome = { type: 'conflict' };
const notLeader: ReplicaOutcome = { type: 'not_leader' };

export class LockQueue {
  readonly #options: LockQueueOptions;
  /** In order of arrival. */
  #waiters: Waiter[] = [];
  readonly #claimedNames = new Set<string>();
  #claimedRanges: NameRange[] = [];
  #arrivals = 0;

  constructor(options: LockQueueOptions) {
    this.#options = options;
  }

  /** Proposes a write, and proposes it again for as long as it finds its keys locked. */
  write(body: Buffer, deadlineAt: number, answer: Request['answer']): void {
    const arrival = (this.#arrivals += 1);
    if (this.#waiters.length > 0 && !settlesTransaction(body)) {
      const { waiter, waits } = this.#writer(body, { arrival, deadlineAt, answer });
      if (this.#isBlocked(waiter)) return waits ? this.#enqueue(waiter) : answer(conflict);
    }
    this.#options.propose(body, deadlineAt, (outcome) => {
      if (!isLocked(outcome)) return answer(outcome);
      const { waiter, waits } = this.#writer(body, { arrival, deadlineAt, answer });
      if (waits) this.#enqueue(waiter);
      else answer(conflict);
    });
  }

  /** Each of the following calls `resume` at a moment when the state may be read, or else responds to `request`. */
  whenUnlocked(key: Uint8Array, request: Request, resume: () => void): void {
    const name = lockName(key);
    this.#read(request, { resume, blockers: (table) => holdersOf(table, [name]) });
  }

  whenRangeUnlocked(keys: KeyBounds, request: Request, resume: () => void): void {
    const range = nameRange(keys);
    this.#read(request, { resume, blockers: (table) => holdersIn(table, range), range });
  }

  /** Waits for the intents that exist now, but not for later ones. With `keys`, only for those that lock one of them. */
  afterIntents(request: Request, resume: () => void, keys?: KeyBounds): void {
    const table = this.#options.state.transactions();
    const existing =
      keys === undefined
        ? table.records().filter((record) => record.type === 'intent')
        : holdersIn(table, nameRange(keys));
    const blockers = (): Intent[] =>
      existing.filter((intent) => this.#options.state.transactions().find(intent.id)?.record === intent);
    this.#read(request, { resume, blockers });
  }

  /** Called after each entry, so that a read sees its keys unlocked even if the next entry locks them again. */
  applied(writes: readonly StateWrite[]): void {
    if (this.#waiters.length > 0 && writes.some(({ type }) => type === 'transaction')) this.#advance();
  }

  /** Responds a little before the deadline, at which the router would report an unknown outcome. */
  tick(): void {
    if (this.#waiters.length === 0) return;
    const { clock, limits } = this.#options;
    const now = clock.monotonicMs() + 2 * limits.tickMs;
    this.#reject(({ deadlineAt }) => deadlineAt <= now, conflict);
    this.#advance();
  }

  /** The replica has stopped or lost its leadership. */
  clear(): void {
    this.#reject(() => true, notLeader);
    this.#advance();
  }

  #read(request: Request, waiter: Pick<Waiter, 'blockers' | 'resume' | 'range'>): void {
    if (waiter.blockers(this.#options.state.transactions()).length === 0) return waiter.resume();
    this.#enqueue({
      deadlineAt: request.deadlineAt,
      answer: request.answer,
      arrival: (this.#arrivals += 1),
      ...waiter,
    });
  }

  #writer(body: Buffer, request: Request & { readonly arrival: number }): { waiter: Waiter; waits: boolean } {
    const { command } = decodeCommand(body);
    const prepare = command.type === 'two_phase' && command.step === 'prepare' ? command : undefined;
    const names = anyCommand.keys(command).map(lockName);
    const resume = (): void => {
      // The log may hold the body of an earlier attempt, and a proposal is stamped in place.
      this.#options.propose(Buffer.from(body), request.deadlineAt, (outcome) => {
        if (waiter.inFlight === true) this.#waiters = this.#waiters.filter((other) => other !== waiter);
        waiter.inFlight = false;
        if (isLocked(outcome)) this.#insert(waiter);
        else request.answer(outcome);
        if (waiter.isPrepare === true) this.#advance();
      });
    };
    const blockers = (table: ReadonlyTransactionTable): Intent[] => holdersOf(table, names);
    const waiter: Waiter = { ...request, names, isPrepare: prepare !== undefined, blockers, resume };
    return { waiter, waits: prepare?.waits ?? true };
  }

  #enqueue(waiter: Waiter): void {
    this.#options.onWait();
    if (this.#waiters.length < waitersMax) return this.#insert(waiter);
    waiter.answer({ type: 'overloaded', detail: `${waitersMax} requests are already waiting for locked keys` });
  }

  #insert(waiter: Waiter): void {
    if (!this.#options.leads()) return waiter.answer(notLeader);
    this.#waiters.splice(this.#waiters.findLastIndex(({ arrival }) => arrival < waiter.arrival) + 1, 0, waiter);
    // A write that shared its entry with a locked one has nothing to wait for.
    if (this.#isBlocked(waiter)) this.#claim(waiter);
    else this.#advance();
  }

  /** Resumes every waiter that nothing blocks, and rebuilds the claims. */
  #advance(): void {
    this.#claimedNames.clear();
    this.#claimedRanges = [];
    const ready: Waiter[] = [];
    this.#waiters = this.#waiters.filter((waiter) => {
      if (waiter.inFlight !== true && !this.#isBlocked(waiter)) {
        ready.push(waiter);
        if (waiter.isPrepare !== true) return false;
        waiter.inFlight = true;
      }
      this.#claim(waiter);
      return true;
    });
    for (const waiter of ready) waiter.resume();
  }

  #isBlocked({ names = [], isPrepare, blockers }: Waiter): boolean {
    const isClaimed = (name: string): boolean =>
      this.#claimedNames.has(name) ||
      (isPrepare === true && this.#claimedRanges.some((range) => contains(range, name)));
    return names.some(isClaimed) || blockers(this.#options.state.transactions()).length > 0;
  }

  #claim({ names = [], range, blockers }: Waiter): void {
    const { state, now } = this.#options;
    if (blockers(state.transactions()).some(({ at }) => now() - at >= stalledMs)) return;
    for (const name of names) this.#claimedNames.add(name);
    if (range !== undefined) this.#claimedRanges.push(range);
  }

  /** A write that is in the log gets its response from there. */
  #reject(selects: (waiter: Waiter) => boolean, outcome: ReplicaOutcome): void {
    const rejected = new Set(this.#waiters.filter((waiter) => waiter.inFlight !== true && selects(waiter)));
    this.#waiters = this.#waiters.filter((waiter) => !rejected.has(waiter));
    for (const waiter of rejected) waiter.answer(outcome);
  }
}

function isLocked(outcome: ReplicaOutcome): boolean {
  return outcome.type === 'result' && outcome.result.type === 'locked';
}

function holdersOf(table: ReadonlyTransactionTable, names: readonly string[]): Intent[] {
  return names.flatMap((name) => table.holderOf(name) ?? []);
}

function holdersIn(table: ReadonlyTransactionTable, range: NameRange): Intent[] {
  const holders = new Set<Intent>();
  for (const [name, holder] of table.locks()) if (contains(range, name)) holders.add(holder);
  return [...holders];
}

function nameRange({ from, to }: KeyBounds): NameRange {
  return { from: lockName(from), to: to && lockName(to) };
}

function contains({ from, to }: NameRange, name: string): boolean {
  return name >= from && (to === undefined || name < to);
}
