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
 * Since the higher reading wins, a follower with a fast clock would gain on its leader for a whole term, and then expire
 * keys and leases early as the next leader. Followers therefore count time slightly slowly, and catch up with each reading.
 *
 * Only the first leader of a new partition starts from wall time.
 */
import { stampedTime } from '../../../core/kv/command.ts';
import type { MachineState } from '../../../core/kv/types.ts';
import { EntryKind, type Entry, type LogIndex, type LogReader, type Term } from '../../../core/raft/types.ts';
import type { Clock } from '../../../base/clock.ts';

/** What is read at once of a log. */
const readBytesMax = 1024 * 1024;

/** A follower skips 1 ms in this many. That is 500 ppm, ten times the error of an ordinary quartz clock. */
const followerSkipEveryMs = 2000;

/** A log time, ms, and the term of the leader that went by it; 0 where it is not known. */
export interface TermTime {
  readonly timeTerm: Term;
  readonly logTime: number;
}

/** The time of the newest command applied to the state. */
export function timeOf({ appliedTerm, logTime }: MachineState): TermTime {
  return { timeTerm: appliedTerm as Term, logTime };
}

export class LogClock {
  readonly #clock: Clock;
  #timeTerm: Term;
  // Numbers from the beginning: V8 then changes them in place. Of a field that was ever undefined, each time written would be an object of its own.
  /** 0: not known. */
  #logTime = 0;
  #receivedAt = 0;
  /** The last reading: it is no earlier now. */
  #latest = 0;
  /** Of the newest command that was applied here: never less than this. */
  #appliedTime = 0;
  #leads = false;

  /** `applied`: of the newest applied entry; `logTime` 0 when no command was applied. */
  constructor(clock: Clock, { timeTerm, logTime }: TermTime) {
    this.#clock = clock;
    this.#timeTerm = timeTerm;
    this.#logTime = logTime;
    this.#latest = logTime;
    this.#appliedTime = logTime;
    this.#receivedAt = clock.monotonicMs();
  }

  /** Log time now, whole ms. On a leader it never goes back. */
  now(): number {
    if (this.#logTime === 0) this.#take(Math.floor(this.#clock.wallMs()));
    const elapsedMs = Math.floor(this.#clock.monotonicMs() - this.#receivedAt);
    this.#latest = this.#logTime + elapsedMs - (this.#leads ? 0 : Math.floor(elapsedMs / followerSkipEveryMs));
    return this.#latest;
  }

  /** Whether it is that time by now. Mostly the last reading says so. */
  #hasCome(logTime: number): boolean {
    return logTime <= this.#latest || logTime <= this.now();
  }

  /** What a candidate is told. */
  reading(): TermTime {
    return { timeTerm: this.#timeTerm, logTime: this.#logTime === 0 ? 0 : this.now() };
  }

  /** Takes over what was heard, unless what is known here goes before it. */
  follow({ timeTerm, logTime }: TermTime): void {
    if (logTime === 0) return;
    const known = this.#logTime !== 0;
    if (known && timeTerm < this.#timeTerm) return;
    if (known && timeTerm === this.#timeTerm && this.#hasCome(logTime)) return;
    if (timeTerm > this.#timeTerm) this.#leads = false;
    this.#timeTerm = timeTerm;
    this.#take(Math.max(logTime, this.#appliedTime));
  }

  /** This replica leads: its time is that of the term. */
  lead(term: Term): void {
    if (this.#logTime !== 0) this.#take(this.now());
    this.#leads = true;
    this.#timeTerm = term;
  }

  /** A command was applied, or a snapshot of the state installed. */
  applied(point: TermTime): void {
    this.#appliedTime = Math.max(this.#appliedTime, point.logTime);
    // As it is for nearly every entry: then neither of the following would do anything.
    if (this.#logTime !== 0 && point.timeTerm <= this.#timeTerm && this.#hasCome(this.#appliedTime)) return;
    this.follow(point);
    if (this.#logTime !== 0 && !this.#hasCome(this.#appliedTime)) this.#take(this.#appliedTime);
  }

  /** Entries were stored here: each was stamped by the leader of its term. */
  stored(entries: readonly Entry[]): void {
    for (const { kind, term: timeTerm, body } of entries) {
      if (kind === EntryKind.command && timeTerm >= this.#timeTerm) {
        this.follow({ timeTerm, logTime: stampedTime(body) });
      }
    }
  }

  /** At a start: what a log holds beyond what was applied. */
  storedIn(log: LogReader, appliedIndex: number): void {
    const last = log.lastIndex();
    for (let next = Math.max(log.firstIndex(), appliedIndex + 1) as LogIndex; next <= last;) {
      const entries = log.entries(next, last, readBytesMax);
      this.stored(entries);
      next = (next + entries.length) as LogIndex;
    }
  }

  #take(logTime: number): void {
    this.#logTime = logTime;
    this.#latest = logTime;
    this.#receivedAt = this.#clock.monotonicMs();
  }
}
