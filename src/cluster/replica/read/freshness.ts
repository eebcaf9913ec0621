/**
 * Bounds the age of a replica's state: it finds a log time such that everything committed by then is applied here. The
 * evidence comes from entries and from heartbeats, which are sent only while there are no entries.
 *
 * Entries. A leader stamps each command with the log time at which it appends it. A replica that has applied the
 * command has everything that was committed by then. Safety: the entries that this leader had committed precede the
 * command in the log. If a later leader had committed anything by then, it was elected before the command was appended.
 * The command would then be in no later leader's log, and never be committed (leader completeness, paper 5.4.3).
 *
 * Heartbeats. With each one, a leader records the log time and an index that covers everything committed by then,
 * provided that it still leads: its commit index, or its no-op's index if that is higher. Once a quorum has
 * acknowledged the heartbeat in this term, no other leader can have committed anything by then (as in ReadIndex, thesis
 * 6.4). Later heartbeats carry the pair, and a replica that has applied the index is as fresh as the time.
 *
 * The age is measured with the local log clock, which lags by the transit time of the fastest heartbeat.
 *
 * Safety: log times are comparable only within a term, because a leader that restarted voters elect lacks the time for
 * which they were down. So evidence counts only while the log clock follows its term. When the clock moves to another
 * term, the age so far continues on the monotonic clock.
 */
import type { Clock } from '../../../base/clock.ts';
import type { MachineState } from '../../../core/kv/types.ts';
import { quorumValue } from '../../../core/raft/quorum.ts';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../../core/raft/types.ts';
import type { LogClock } from '../expiry/log-clock.ts';

/** Everything committed by `freshTime` (log time, ms) is at or below `freshIndex`. Both are 0 if unknown. */
export interface FreshPoint {
  readonly freshIndex: LogIndex;
  readonly freshTime: number;
}

export interface FreshnessOptions {
  readonly self: ReplicaId;
  /** Its applied index must never decrease. */
  readonly state: () => MachineState;
  readonly logClock: Pick<LogClock, 'now' | 'timeTerm' | 'onTermEnding'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/** Ample, since heartbeats go out ten or more times a second and a response takes milliseconds. */
const pointsMax = 64;
const nothing: FreshPoint = { freshIndex: 0 as LogIndex, freshTime: 0 };

export class Freshness {
  readonly #options: FreshnessOptions;
  /** The points recorded with this leadership's heartbeats that no quorum has acknowledged yet. */
  #sent: FreshPoint[] = [];
  readonly #acknowledgedAt = new Map<ReplicaId, number>();
  /** Confirmed points whose index may not be applied here yet, oldest first. */
  #known: FreshPoint[] = [];
  #applied = nothing;
  /** False until the leader of the log clock's term is heard. A time from the log or from a voter may be far behind. */
  #knowsTime = false;
  /** The monotonic time by which all commits are applied here, as far as earlier terms have shown. */
  #earlierFreshAt = -Infinity;

  constructor(options: FreshnessOptions) {
    this.#options = options;
    options.logClock.onTermEnding(() => this.#endTerm());
  }

  /** Acknowledgements of an earlier leadership's heartbeats confirm nothing in the next one. */
  leadershipChanged(): void {
    this.#sent = [];
    this.#acknowledgedAt.clear();
  }

  /** Records an outgoing heartbeat and returns the point to send with it. A former leader has no `committedBound`. */
  heartbeat(logTime: number, committedBound: LogIndex | undefined, configuration: Configuration): FreshPoint {
    const last = this.#sent.at(-1);
    if (committedBound !== undefined && (last === undefined || last.freshTime < logTime)) {
      push(this.#sent, { freshIndex: committedBound, freshTime: logTime });
    }
    // A single voter is its own quorum.
    this.#confirm(configuration);
    return this.#known.at(-1) ?? this.#applied;
  }

  /**
   * Call it on a leader before `ageMs`. A sole voter sends no heartbeats, and is its own quorum, so it confirms a point
   * whenever it needs one.
   */
  confirmIfAlone(committedBound: LogIndex, configuration: Configuration): void {
    const { self, logClock } = this.#options;
    const isAlone = [...configuration.voters, ...configuration.votersOutgoing].every((voter) => voter === self);
    if (isAlone) this.#add({ freshIndex: committedBound, freshTime: logClock.now() });
  }

  /** A voter has acknowledged, in this leader's term, the heartbeat that was sent at `logTime`. */
  heartbeatAcknowledged(by: ReplicaId, logTime: number, configuration: Configuration): void {
    if (logTime <= (this.#acknowledgedAt.get(by) ?? 0)) return;
    this.#acknowledgedAt.set(by, logTime);
    this.#confirm(configuration);
  }

  /** Takes a confirmed point from a heartbeat. It stays true even if that leader has been deposed since. */
  heard(term: Term, point: FreshPoint): void {
    if (term === this.#options.logClock.timeTerm) this.#add(point);
  }

  /** Everything that was committed at least this many ms ago is applied here. Infinity if no such time is known. */
  ageMs(): number {
    const { state, logClock, clock } = this.#options;
    const { appliedTerm, logTime } = state();
    this.#dropApplied();
    // If the term has no command yet, `logTime` precedes its no-op, which follows all commits of earlier terms.
    const commandTime = this.#knowsTime && appliedTerm === logClock.timeTerm ? logTime : 0;
    const freshTime = Math.max(this.#applied.freshTime, commandTime);
    const earlierAgeMs = clock.monotonicMs() - this.#earlierFreshAt;
    return freshTime === 0 ? earlierAgeMs : Math.min(earlierAgeMs, logClock.now() - freshTime);
  }

  #endTerm(): void {
    this.#earlierFreshAt = this.#options.clock.monotonicMs() - Math.max(0, this.ageMs());
    this.#known = [];
    this.#applied = nothing;
    this.#knowsTime = false;
    this.leadershipChanged();
  }

  #add({ freshIndex, freshTime }: FreshPoint): void {
    this.#knowsTime = true;
    // Drop the applied points first. Keeping one per heartbeat would add up over many replicas.
    this.#dropApplied();
    const newest = this.#known.at(-1) ?? this.#applied;
    if (freshTime > newest.freshTime) push(this.#known, { freshIndex, freshTime });
  }

  #dropApplied(): void {
    const { appliedIndex } = this.#options.state();
    while (this.#known[0] !== undefined && this.#known[0].freshIndex <= appliedIndex) {
      this.#applied = this.#known.shift() as FreshPoint;
    }
  }

  #confirm(configuration: Configuration): void {
    if (this.#sent.length === 0) return;
    const quorumTime = quorumValue(configuration, (id) =>
      id === this.#options.self ? Infinity : (this.#acknowledgedAt.get(id) ?? 0),
    );
    const waiting = this.#sent.findIndex(({ freshTime }) => freshTime > quorumTime);
    const confirmed = this.#sent.splice(0, waiting < 0 ? this.#sent.length : waiting).at(-1);
    if (confirmed !== undefined) this.#add(confirmed);
  }
}

/** Drops the second oldest point when the list is full. The next one covers the same entries. */
function push(points: FreshPoint[], point: FreshPoint): void {
  points.push(point);
  if (points.length > pointsMax) points.splice(1, 1);
}
