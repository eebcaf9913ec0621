/** The times of a cron schedule around changes of the clocks. */
import { describe, expect, it } from 'vitest';
import { nextTime } from '../../../src/libraries/queue/jobs/timing.ts';
import { timingOf } from '../../../src/libraries/queue/options.ts';

const quarterMs = 900_000;
const dayMs = 86_400_000;
const iso = (ms: number) => new Date(ms).toISOString();

/** Each expression, with the local times that it names. */
const atLocalTimes: Record<string, RegExp> = {
  '30 2 * * *': /02:30/,
  '30 2,14 * * *': /(02|14):30/,
  '0,45 0-3 * * *': /0[0-3]:(00|45)/,
  '*/15 1,2 * * *': /0[12]:/,
  '0 */2 * * *': /[02468]:00/,
  '0 30 1-23/2 * * *': /[13579]:30/,
  '30 23 * * *': /23:30/,
  '@daily': /00:00/,
};
const inEveryHour: Record<string, RegExp> = { '*/15 * * * *': /:/, '30 0-23 * * *': /:30/, '@hourly': /:00/ };

/** What a clock in the zone shows at each quarter of an hour, written as if it were UTC. */
function readClock(timeZone: string, day: string) {
  const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' });
  return Array.from({ length: (3 * dayMs) / quarterMs }, (_, n) => {
    const atMs = Date.parse(day) - dayMs + n * quarterMs;
    return { atMs, shownMs: Date.parse(`${format.format(atMs).replace(' ', 'T')}Z`) };
  });
}

describe.each([
  ['Europe/Berlin', '2024-03-31'],
  ['Europe/Berlin', '2024-10-27'],
  ['America/St_Johns', '2024-03-10'],
  ['America/St_Johns', '2024-11-03'],
  // By half an hour, and by two hours.
  ['Australia/Lord_Howe', '2024-04-06'],
  ['Australia/Lord_Howe', '2024-10-05'],
  ['Antarctica/Troll', '2024-03-31'],
  ['Antarctica/Troll', '2024-10-27'],
  // At a quarter to the hour.
  ['Pacific/Chatham', '2024-04-06'],
  ['Pacific/Chatham', '2024-09-28'],
  // From midnight, and to midnight.
  ['America/Santiago', '2024-04-07'],
  ['America/Santiago', '2024-09-08'],
  ['America/Havana', '2024-11-03'],
  ['America/Nuuk', '2024-03-31'],
])('when the clocks of %s change on %s', (timeZone, day) => {
  const clock = readClock(timeZone, day);
  const change = clock.findIndex(({ shownMs }, n) => n > 0 && shownMs - clock[n - 1]!.shownMs !== quarterMs);
  const names = (times: RegExp, shownMs: number) => times.test(iso(shownMs).slice(11, 16));

  /** A job may end at any time, so the search starts from many. */
  function expectRuns(cron: string, runs: typeof clock): void {
    expect(change).toBeGreaterThan(8);
    const starts = [-8, -4, -2, -1, 0, 1, 2, 4].map((n) => clock[change + n]!.atMs);
    for (const startMs of [...starts, clock[change]!.atMs - 1]) {
      const expected = runs.find(({ atMs }) => atMs > startMs)!.atMs;
      expect(iso(nextTime({ cron, timeZone }, startMs, 0)), `${cron} after ${iso(startMs)}`).toBe(iso(expected));
    }
  }

  it('a local time runs once, when the clock first reaches or passes it', () => {
    for (const [cron, times] of Object.entries(atLocalTimes)) {
      let unreachedMs = clock[0]!.shownMs;
      const runs = clock.filter(({ shownMs }) => {
        let isDue = false;
        for (; unreachedMs <= shownMs; unreachedMs += quarterMs) isDue ||= names(times, unreachedMs);
        return isDue;
      });
      expectRuns(cron, runs);
    }
  });

  it('an expression for every hour runs whenever the clock shows its minute', () => {
    for (const [cron, times] of Object.entries(inEveryHour)) {
      const runs = clock.filter(({ shownMs }) => names(times, shownMs));
      expectRuns(cron, runs);
    }
  });
});

it('a weekly time that is skipped just before midnight runs at midnight', () => {
  const timing = { cron: '30 23 * * SAT', timeZone: 'America/Nuuk' };
  expect(iso(nextTime(timing, Date.parse('2024-03-25'), 0))).toBe('2024-03-31T01:00:00.000Z');
});

it.each([
  ['BST', 'Asia/Dhaka'],
  ['IST', 'Asia/'],
  ['CST', 'America/Chicago'],
  ['ART', 'Africa/Cairo'],
  ['est', 'daylight saving'],
])('the ambiguous time zone %s is refused', (timeZone, meaning) => {
  expect(() => timingOf({ cron: '0 9 * * *', timeZone })).toThrow(new RegExp(`"${timeZone}".*${meaning}`));
});

it.each(['UTC', 'GMT', 'Europe/London', 'Japan', 'CET', 'JST'])('the time zone %s has one meaning', (timeZone) => {
  expect(timingOf({ cron: '@daily', timeZone })).toEqual({ cron: '@daily', timeZone });
});

it('a stored schedule with an ambiguous time zone keeps its times', () => {
  const timing = { cron: '0 9 * * *', timeZone: 'BST' };
  expect(iso(nextTime(timing, Date.parse('2031-07-01'), 0))).toBe('2031-07-01T03:00:00.000Z');
});
