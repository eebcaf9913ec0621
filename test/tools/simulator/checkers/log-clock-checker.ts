/**
 * Checks that each partition's log time, as reported in responses, advances at the rate of true time. Neither wall
 * clock jumps nor leader changes may stall it or move it ahead.
 *
 * Clocks run up to `drift` too fast or slow, so log time may gain or lose that share of true time. Two replicas may
 * have drifted apart since the run began, which a leader change reveals. Log time may lose more, but never gain more:
 * - A follower knows it only as of the fastest heartbeat, so each leader change may lose one message delay, which is
 *   long on a clogged or slow link. A link that becomes slow later does not excuse an earlier change.
 * - Restarted nodes may elect a leader before they learn the time, which loses all time since the last entry. Losses
 *   are therefore not checked after any restart.
 * - Before the first write, log time is not durable and nothing can expire, so nothing is checked.
 *
 * Lost time may return until a write records the loss. A leader that lost time and serves only reads leaves no trace in
 * the log. If its followers restart, the next leader may have a later time. A read therefore bounds only later readings
 * in its own term, while a write bounds all later readings.
 */
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Violation } from '../violation.ts';

/** Covers rounding to whole milliseconds, and the delay of the first message that carried the time. */
const slackMs = 250;

interface Reading {
  readonly logTime: number;
  readonly term: number;
  /** The reading was taken between these true times, in milliseconds. */
  readonly from: number;
  readonly to: number;
}

/** The readings of one partition that later ones are compared with. */
interface Bounds {
  readonly first: Reading;
  /** The reading from a write that gives the tightest upper bound for all later readings. */
  written: Reading;
  /** The reading that gives the tightest upper bound within the latest term. */
  ofTerm: Reading;
  /** The most log time that the leader changes up to the term of `ofTerm` can have lost. */
  lostMsMax: number;
}

export class LogClockChecker {
  readonly #drift: number;
  readonly #oneWayMsMax: () => number;
  readonly #restarted: () => boolean;
  readonly #bounds = new Map<PartitionId, Bounds>();

  /** `oneWayMsMax` returns the longest message delay that was possible so far. */
  constructor(drift: number, oneWayMsMax: () => number, restarted: () => boolean) {
    this.#drift = drift;
    this.#oneWayMsMax = oneWayMsMax;
    this.#restarted = restarted;
  }

  /** `written` is true if the response was to a command in the log. */
  observed(partition: PartitionId, reading: Reading & { readonly written: boolean }): void {
    const bounds = this.#bounds.get(partition);
    if (bounds === undefined) {
      if (!reading.written) return;
      this.#bounds.set(partition, { first: reading, written: reading, ofTerm: reading, lostMsMax: 0 });
      return;
    }
    const apart = 2 * this.#drift * reading.to + slackMs;
    const binding = bounds.ofTerm.term === reading.term ? this.#slower(bounds.ofTerm, bounds.written) : bounds.written;
    if (reading.term > bounds.ofTerm.term)
      bounds.lostMsMax += (reading.term - bounds.ofTerm.term) * this.#oneWayMsMax();
    const least = (1 - this.#drift) * (reading.from - bounds.first.to) - apart - bounds.lostMsMax;
    const fail = (what: string, since: Reading): never => {
      const passed = reading.logTime - since.logTime;
      throw new Violation(
        'log clock',
        `log time ${what}: ${passed} ms of it, and ${reading.to - since.from} ms of true time`,
        partition,
      );
    };
    if (reading.logTime > this.#most(binding, reading.to) + apart) fail('went ahead', binding);
    if (reading.logTime - bounds.first.logTime < least && !this.#restarted()) fail('fell behind', bounds.first);
    if (reading.written) bounds.written = this.#slower(bounds.written, reading);
    // A response from an earlier term may arrive late.
    if (reading.term > bounds.ofTerm.term) bounds.ofTerm = reading;
    else if (reading.term === bounds.ofTerm.term) bounds.ofTerm = this.#slower(bounds.ofTerm, reading);
  }

  #slower(one: Reading, other: Reading): Reading {
    const later = Math.max(one.to, other.to);
    return this.#most(other, later) < this.#most(one, later) ? other : one;
  }

  /** The highest possible log time at true time `to`, extrapolated from `since`. */
  #most(since: Reading, to: number): number {
    return since.logTime + (1 + this.#drift) * (to - since.from);
  }
}
