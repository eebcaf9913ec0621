/** The times of a schedule's occurrences. */
import { Cron, CronPattern } from 'croner';
import { errorMessage } from '../../../base/errors.ts';
import { invalidArgument } from '../../../client/flotilla-error.ts';
import { LocalClock } from './local-clock.ts';

export type Timing = { readonly cron: string; readonly timeZone: string } | { readonly everyMs: number };

const mode = '5-or-6-parts';

/** The first occurrence after `afterMs`. An interval counts from `anchorMs`, so that it does not drift. */
export function nextTime(timing: Timing, afterMs: number, anchorMs: number): number {
  if ('everyMs' in timing) {
    const intervals = Math.floor((afterMs - anchorMs) / timing.everyMs) + 1;
    return anchorMs + intervals * timing.everyMs;
  }
  const { cron, timeZone } = timing;
  const clock = new LocalClock(timeZone);
  try {
    // Croner would take it for a single date.
    if (cron.includes(':')) throw new Error('It has a colon. Write the minute and then the hour, as in "30 2 * * *".');
    // An expression for every hour follows real time, so it also runs in an hour that is repeated.
    const isHourly = new CronPattern(cron, undefined, { mode }).hour.every(Boolean);
    if (isHourly) return nextMatch(new Cron(cron, { timezone: timeZone, mode }), afterMs);
    return nextLocalTime(cron, clock, afterMs);
  } catch (error) {
    const cause = errorMessage(error).replace(/^CronPattern: /, '');
    throw invalidArgument(`Invalid cron expression ${JSON.stringify(cron)}: ${cause}`);
  }
}

/**
 * Each local time runs once, when the clock first reaches or passes it. Croner's `fixedTimeRule` falls short of that:
 * it leaves out expressions with a step or a wildcard minute, and drops a time in a gap that ends at midnight.
 */
function nextLocalTime(cron: string, clock: LocalClock, afterMs: number): number {
  const localTimes = new Cron(cron, { utcOffset: 0, mode });
  let localMs = clock.shows(afterMs);
  for (;;) {
    localMs = nextMatch(localTimes, localMs);
    const atMs = clock.reaches(localMs);
    if (atMs > afterMs) return atMs;
  }
}

function nextMatch(cron: Cron, afterMs: number): number {
  const next = cron.nextRun(new Date(afterMs));
  if (next === null) throw new Error('No date matches it.');
  return next.getTime();
}
