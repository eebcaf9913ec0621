/** The times of a schedule's occurrences. */
import { Cron } from 'croner';
import { errorMessage } from '../../../base/errors.ts';
import { invalidArgument } from '../../flotilla-error.ts';

export type Timing = { readonly cron: string; readonly timeZone: string } | { readonly everyMs: number };

/** The first occurrence after `afterMs`. An interval counts from `anchorMs`, so that it does not drift. */
export function nextTime(timing: Timing, afterMs: number, anchorMs: number): number {
  if ('everyMs' in timing) {
    const intervals = Math.floor((afterMs - anchorMs) / timing.everyMs) + 1;
    return anchorMs + intervals * timing.everyMs;
  }
  checkTimeZone(timing.timeZone);
  try {
    return nextOfCron(timing.cron, timing.timeZone, afterMs);
  } catch (error) {
    const cause = errorMessage(error).replace(/^CronPattern: /, '');
    throw invalidArgument(`Invalid cron expression ${JSON.stringify(timing.cron)}: ${cause}`);
  }
}

function nextOfCron(cron: string, timezone: string, afterMs: number): number {
  // Croner would take it for a single date.
  if (cron.includes(':')) throw new Error('It has a colon. Write the minute and then the hour, as in "30 2 * * *".');
  const next = new Cron(cron, { timezone, mode: '5-or-6-parts' }).nextRun(new Date(afterMs));
  if (next === null) throw new Error('No date matches it.');
  return next.getTime();
}

function checkTimeZone(timeZone: string): void {
  try {
    Intl.DateTimeFormat('en', { timeZone });
  } catch {
    throw invalidArgument(`Unknown time zone ${JSON.stringify(timeZone)}. Use an IANA name, such as "Europe/Berlin".`);
  }
}
