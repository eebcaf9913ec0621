/**
 * Log time is the clock by which a partition's keys expire. It advances by monotonic time only, so a wall clock jump
 * expires nothing. Commands and heartbeats carry it, so a new leader continues where the old one stopped. It pauses
 * while no replica runs: a key may outlive its TTL, but never expires early.
 *
 * A restarted replica resumes from the last command in its log (`sweeper.ts` bounds that command's age), while an
 * isolated replica may be ahead of the others. Each reading therefore carries the term of the leader it came from. A
 * reading of a later term wins even if it is lower, because expiry times derive from it. Within a term the higher
 * reading wins. Votes carry readings, so time is lost only if all voters of a candidate restarted. Lost time may be
 * recovered from a replica that kept it, as long as no command of the later term was written.
 *
 * Since the higher reading wins, a follower with a fast clock would gain on its leader for a whole term, and then
 * expire keys and leases early as the next leader. Followers therefore count time slightly slowly, and catch up with
 * each reading.
 *
 * A reading is old by the time that its message took, so each new leader loses that delay. It cannot add half of a
 * round trip instead: the delay may be all in the other direction, and keys would then expire early.
 *
 * Only the first leader of a new partition starts from wall time. That of a split's child starts from 1 instead, and
 * steps to its parent's time when it opens. Wall time could be ahead of that, and would expire the moved keys early.
 */
import { stampedTime } from '../../../core/kv/command.ts';
import type { MachineState } from '../../../core/kv/types.ts';
import { EntryKind, type Entry, type LogIndex, type LogReader, type Term } from '../../../core/raft/types.ts';
import type { Clock } from '../../../base/clock.ts';

const readBytesMax = 1024 * 1024;

/** A follower skips 1 ms in this many. That is 500 ppm, ten times the error of an ordinary quartz clock. */
const followerSkipEveryMs = 2000;

/** A log time in ms, or 0 if unknown, and the term of the leader that it came from. */
export interface TermTime {
  readonly timeTerm: Term;
  readonly logTime: number;
}

/** The time of the newest command applied to the state. */
export function timeOf({ appliedTerm, logTime }: MachineState): TermTime {
  return { timeTerm: appliedTerm as Term, logTime };
}

export class LogClock {
  /** When this replica was opened, on the monotonic clock. Log time may have paused before that. */
  readonly openedAt: number;
  readonly #clock: Clock;
  readonly #isChild: boolean;
  #timeTerm: Term;
  // These fields start as numbers, so V8 updates them in place. A field that was ever undefined would allocate an
  // object for every write.
  /** 0 if unknown. */
  #logTime = 0;
  #receivedAt = 0;
  /** The last reading, a lower bound on the current time. */
  #latest = 0;
  /** The time of the newest applied command. Log time never falls below it. */
  #appliedTime = 0;
  #leads = false;
  #onTermEnding: () => void = () => undefined;

  /** Takes the time of the newest applied entry. `logTime` is 0 if no command has been applied. */
  constructor(clock: Clock, { timeTerm, logTime }: TermTime, isChild = false) {
    this.#clock = clock;
    this.#isChild = isChild;
    this.#timeTerm = timeTerm;
    this.#logTime = logTime;
    this.#latest = logTime;
    this.#appliedTime = logTime;
    this.#receivedAt = clock.monotonicMs();
    this.openedAt = this.#receivedAt;
  }

  /** The term of the leader whose time this clock continues. */
  get timeTerm(): Term {
    return this.#timeTerm;
  }

  /** `notify` is called just before the clock moves to another term, whose time may be lower. */
  onTermEnding(notify: () => void): void {
    this.#onTermEnding = notify;
  }

  /** The current log time in whole ms. On a leader it never decreases. */
  now(): number {
    if (this.#logTime === 0) this.#take(this.#isChild ? 1 : Math.floor(this.#clock.wallMs()));
    const elapsedMs = Math.floor(this.#clock.monotonicMs() - this.#receivedAt);
    this.#latest = this.#logTime + elapsedMs - (this.#leads ? 0 : Math.floor(elapsedMs / followerSkipEveryMs));
    return this.#latest;
  }

  /** The last reading usually decides this, which saves reading the clock. */
  #hasReached(logTime: number): boolean {
    return logTime <= this.#latest || logTime <= this.now();
  }

  /** The reading that is sent to a candidate. */
  reading(): TermTime {
    return { timeTerm: this.#timeTerm, logTime: this.#logTime === 0 ? 0 : this.now() };
  }

  /** Adopts a reading from a later term, or a higher one from the same term. */
  follow({ timeTerm, logTime }: TermTime): void {
    if (logTime === 0) return;
    const known = this.#logTime !== 0;
    if (known && timeTerm < this.#timeTerm) return;
    if (known && timeTerm === this.#timeTerm && this.#hasReached(logTime)) return;
    // A late vote may bring a leader its first reading. With that term, it would take its own entries for a successor's.
    if (timeTerm > this.#timeTerm || !this.#leads) this.#enter(timeTerm, false);
    this.#take(Math.max(logTime, this.#appliedTime));
  }

  /** This replica has become the leader, so its clock defines the time of `term`. */
  lead(term: Term): void {
    if (this.#logTime !== 0) this.#take(this.now());
    this.#enter(term, true);
  }

  /**
   * Steps the time of a leader: to count time during which its sole voter did not run, or to continue its parent's. The
   * next command makes the step durable.
   */
  advanceTo(logTime: number): void {
    if (this.#leads && !this.#hasReached(logTime)) this.#take(logTime);
  }

  /** Called after applying a command or installing a snapshot. */
  applied(point: TermTime): void {
    this.#appliedTime = Math.max(this.#appliedTime, point.logTime);
    // The usual case, in which neither step below would have an effect.
    if (this.#logTime !== 0 && point.timeTerm <= this.#timeTerm && this.#hasReached(this.#appliedTime)) return;
    this.follow(point);
    if (this.#logTime !== 0 && !this.#hasReached(this.#appliedTime)) this.#take(this.#appliedTime);
  }

  /** Learns from entries that were appended here. Each was stamped by the leader of its term. */
  stored(entries: readonly Entry[]): void {
    for (const { kind, term: timeTerm, body } of entries) {
      if (kind === EntryKind.command && timeTerm >= this.#timeTerm) {
        this.follow({ timeTerm, logTime: stampedTime(body) });
      }
    }
  }

  /** At startup, learns from the entries that are in the log but not applied. */
  storedIn(log: LogReader, appliedIndex: number): void {
    const last = log.lastIndex();
    for (let next = Math.max(log.firstIndex(), appliedIndex + 1) as LogIndex; next <= last;) {
      const entries = log.entries(next, last, readBytesMax);
      this.stored(entries);
      next = (next + entries.length) as LogIndex;
    }
  }

  #enter(timeTerm: Term, leads: boolean): void {
    if (timeTerm !== this.#timeTerm) this.#onTermEnding();
    this.#timeTerm = timeTerm;
    this.#leads = leads;
  }

  #take(logTime: number): void {
    this.#logTime = logTime;
    this.#latest = logTime;
    this.#receivedAt = this.#clock.monotonicMs();
  }
}
