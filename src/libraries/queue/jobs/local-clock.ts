/**
 * Converts between real time and the time that the clocks of a zone show. A local time is written as if it were UTC.
 *
 * `Temporal` cannot replace this: the console runs it in browsers that lack `Temporal`, and a stored schedule may name
 * a zone that only `Intl` knows, such as `BST`.
 */
import { invalidArgument } from '../../../client/flotilla-error.ts';

const dayMs = 86_400_000;

export class LocalClock {
  readonly #format: Intl.DateTimeFormat;

  constructor(timeZone: string) {
    try {
      this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
    } catch {
      throw invalidArgument(
        `Unknown time zone ${JSON.stringify(timeZone)}. Use an IANA name, such as "Europe/Berlin".`,
      );
    }
  }

  shows(atMs: number): number {
    return atMs + this.#offsetMs(atMs);
  }

  /** When the clock first shows `localMs`, or jumps past it. No zone changes its offset twice within two days. */
  reaches(localMs: number): number {
    let lateMs = localMs - this.#offsetMs(localMs - dayMs);
    if (this.shows(lateMs) === localMs) return lateMs;
    let earlyMs = localMs - this.#offsetMs(localMs + dayMs);
    if (this.shows(earlyMs) === localMs) return earlyMs;
    // The time exists under neither offset, so the clock jumps between these two moments.
    while (lateMs - earlyMs > 1) {
      const middleMs = Math.floor((earlyMs + lateMs) / 2);
      if (this.shows(middleMs) < localMs) earlyMs = middleMs;
      else lateMs = middleMs;
    }
    return lateMs;
  }

  /** The formatted date ends in a text such as `GMT-03:30`, or in `GMT` alone. */
  #offsetMs(atMs: number): number {
    const [, sign, hours = 0, minutes = 0] = /GMT(.)(\d\d):(\d\d)/.exec(this.#format.format(atMs)) ?? [];
    const offsetMs = (Number(hours) * 60 + Number(minutes)) * 60_000;
    return sign === '+' ? offsetMs : -offsetMs;
  }
}
