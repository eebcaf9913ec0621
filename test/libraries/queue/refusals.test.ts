/** Options that a queue refuses, because it would otherwise do something else than its caller meant. */
import { describe, expect, it, vi } from 'vitest';
import * as check from '../../../src/libraries/queue/options.ts';
import { failure } from '../../../src/libraries/queue/worker/endings.ts';
import type { Work } from '../../../src/libraries/queue/worker/work.ts';

type Call = 'queue' | 'add' | 'work' | 'stop' | 'list' | 'clear' | 'schedule';

it.each<[Call, object, string]>([
  ['add', { id: undefined }, 'id is undefined'],
  ['add', { key: undefined }, 'key is undefined'],
  ['schedule', { cron: '@daily', timeZone: undefined }, 'timeZone is undefined'],
  ['list', { state: undefined }, 'state is required'],
  ['clear', { state: undefined }, 'state is required'],
  ['add', { runAt: new Date(0) }, 'delay'],
  ['add', { priority: 1 }, 'Unknown property "priority"'],
  ['clear', { state: 'waiting', key: 'k' }, 'Unknown property "key"'],
  ['work', { attempts: 3 }, 'Unknown property "attempts"'],
  ['stop', { force: true }, 'Unknown property "force"'],
])('%s refuses %o', (call, options, message) => {
  expect(() => check[call](options)).toThrow(message);
});

it('accepts an undefined option that drops nothing', () => {
  check.add({ delay: undefined, replace: undefined, signal: undefined });
  check.schedule({ every: '1h', cron: undefined, timeZone: undefined });
});

describe.each<[Call, string]>([
  ['add', 'delay'],
  ['queue', 'backoff'],
  ['queue', 'timeout'],
  ['queue', 'keepFor'],
  ['work', 'ttl'],
  ['work', 'timeout'],
  ['schedule', 'every'],
])('in %s, %s', (call, name) => {
  it.each([5000, 60_000, '5000'])('refuses %j, which may be milliseconds', (value) => {
    expect(() => check[call]({ [name]: value })).toThrow(new RegExp(`${name} .*"${value}ms" or "${value}s"`));
  });

  it('accepts seconds that are plainly meant', () => {
    for (const value of [5, 3600, 86_400, '5000s', '5000ms']) check[call]({ [name]: value });
  });
});

it.each([
  [1, 5000, 1],
  [2, 2000, 1],
  [10, 1024, 0],
  [1, 3600, 0],
])('a backoff function that follows attempt %i with %i causes %i reports', (attempts, wait, reports) => {
  const report = vi.fn();
  const work = { attempts: 20, backoff: () => wait, report } as unknown as Work;
  const { dueAtMs } = failure(work, { attempts, crashes: 0 }, new Error('no')) as { dueAtMs: number };
  expect([report.mock.calls.length, dueAtMs - Date.now() > 1_000_000]).toEqual([reports, reports === 0]);
});
