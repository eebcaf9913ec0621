/** Checks the options of a queue's calls. Each check returns the options that go on to the store. */
import { isDate } from 'node:util/types';
import { leaseTtlMsMax, leaseTtlMsMin } from '../../api/limits.ts';
import type { Rule } from '../../client/arguments/option-checker.ts';
import { checkSeconds } from '../../client/arguments/seconds.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { durationMs, is, optionsOf } from '../common/arguments.ts';
import { nextTime, type Timing } from './jobs/timing.ts';
import type { ScheduleOptions } from './types.ts';

/** Timers reach no further. */
const timeoutMsMax = 24 * 86_400_000;
const jobsPerPageMax = 1000;

/** `Intl` accepts some thirty abbreviations, which all end in T. These are the ones with a single meaning. */
const clearAbbreviations = /^(?:GMT|UCT|CET|EET|MET|WET|CAT|EAT|HST|JST)$/i;

const timeout = durationRule('a duration from 1 ms to 24 days', 1, timeoutMsMax);
const listed = stateRule('waiting', 'delayed', 'active', 'dead', 'completed');

export const queue = optionsOf('queue', {
  schema: is.schema,
  attempts: is.whole(1),
  backoff: is.rule('seconds, a duration or a function', (it) => typeof it === 'function' || waitMs(it) !== undefined),
  timeout,
  keepFor: durationRule('a duration such as "1h"', 1, Infinity),
});

export const add = optionsOf('add', {
  id: { ...is.any(), ifUndefined: () => 'The job could then be added twice. To have an id generated, omit it.' },
  delay: is.rule('seconds, a duration or a date', isDelay),
  key: {
    ...is.rule('a well-formed string that is not empty', isKey),
    ifUndefined: () => 'The job would not wait for the earlier jobs of its key. If it has no key, omit it.',
  },
  replace: is.type('boolean'),
  ...is.call,
});

export const work = optionsOf('work', {
  concurrency: is.whole(1),
  ttl: is.rule('from 1 s to 24 h', isLeaseTtl),
  timeout,
  onError: is.type('function'),
});

export const stop = optionsOf('stop', { timeoutMs: is.whole(0) });

export const list = optionsOf('list', { state: listed, ...is.call });

export const page = optionsOf('page', {
  state: listed,
  limit: is.rule(`an integer from 1 to ${jobsPerPageMax}`, isPageLimit),
  cursor: is.rule("the previous page's cursor", (it) => it === null || typeof it === 'string'),
  ...is.call,
});

export const clear = optionsOf('clear', {
  state: stateRule('waiting', 'delayed', 'dead'),
  retries: is.type('boolean'),
  ...is.call,
});

export const result = optionsOf('result', { ...is.call, timeoutMs: is.whole(0) });

export const schedule = optionsOf('schedule', {
  cron: is.type('string'),
  every: durationRule('a duration such as "5m"', 1, Infinity),
  timeZone: {
    ...is.type('string'),
    ifUndefined: ({ cron }) =>
      cron === undefined ? undefined : 'The schedule would run in UTC. If you mean that, omit it.',
  },
  data: is.any(),
  ...is.call,
});

/** Throws `invalid_argument` with the cause, before anything is stored. */
export function timingOf({ cron, every, timeZone }: ScheduleOptions<unknown>): Timing {
  const everyMs = durationMs(every);
  if (everyMs !== undefined && cron === undefined) {
    if (timeZone !== undefined) throw invalidArgument('timeZone applies only to cron. An interval ignores local time.');
    return { everyMs };
  }
  if (cron === undefined || everyMs !== undefined) {
    throw invalidArgument("Pass either cron or every, as in { cron: '30 2 * * *' } or { every: '5m' }.");
  }
  const timing = { cron, timeZone: timeZone ?? 'UTC' };
  nextTime(timing, Date.now(), 0);
  checkNotAmbiguous(timing.timeZone);
  return timing;
}

/** `Intl` takes BST for Bangladesh, and EST for a zone without daylight saving. Stored schedules are not checked. */
function checkNotAmbiguous(timeZone: string): void {
  if (!/^[A-Z]{2}T$/i.test(timeZone) || clearAbbreviations.test(timeZone)) return;
  const meaning = Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
  throw invalidArgument(
    `The time zone "${timeZone}" is ambiguous. It would be read as ${meaning}, which may be another place than you ` +
      'mean, or have no daylight saving. Use the IANA name of the place, such as "Europe/London" or "America/New_York".',
  );
}

/** Undefined unless it is a duration. A negative number is no wait, like a date in the past: it is usually computed. */
export function waitMs(value: unknown): number | undefined {
  return durationMs(typeof value === 'number' ? Math.max(0, value) : value);
}

function durationRule(expected: string, msMin: number, msMax: number): Rule {
  return is.rule(expected, (value) => isDurationWithin(value, msMin, msMax));
}

function isDurationWithin(value: unknown, msMin: number, msMax: number): boolean {
  const ms = durationMs(value);
  return ms !== undefined && ms >= msMin && ms <= msMax;
}

/** Like the `ttl` of any lease, it throws for seconds that may be meant as milliseconds. */
function isLeaseTtl(value: unknown): boolean {
  checkSeconds('ttl', value);
  return isDurationWithin(value, leaseTtlMsMin, leaseTtlMsMax);
}

function stateRule(...states: string[]): Rule {
  const rule = is.rule(`one of ${states.join(', ')}`, (value) => states.includes(value as string));
  return { ...rule, required: true };
}

function isDelay(value: unknown): boolean {
  return isDate(value) ? !Number.isNaN(value.getTime()) : waitMs(value) !== undefined;
}

function isKey(value: unknown): boolean {
  return typeof value === 'string' && value !== '' && !/\p{Surrogate}/u.test(value);
}

function isPageLimit(value: unknown): boolean {
  return Number.isInteger(value) && Number(value) >= 1 && Number(value) <= jobsPerPageMax;
}
