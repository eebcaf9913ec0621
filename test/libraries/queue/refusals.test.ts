/** Options that a queue refuses, because it would otherwise do something else than its caller meant. */
import { expect, it, vi } from 'vitest';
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

it.each<[Call, string]>([
  ['add', 'delay'],
  ['queue', 'backoff'],
  ['queue', 'timeout'],
  ['queue', 'keepFor'],
  ['work', 'timeout'],
  ['schedule', 'every'],
])('in %s, %s is seconds whatever its digits', (call, name) => {
  for (const value of [5, 5000, 18_000, 41_499, 41_500, '5000', '5000ms']) check[call]({ [name]: value });
});

it("asks for the unit of a worker's lease, which may be meant as milliseconds", () => {
  for (const ttl of [5000, '5000']) expect(() => check.work({ ttl })).toThrow(/ttl .*"5000ms" or "5000s"/);
  for (const ttl of [5, 3600, '5000s', '5000ms']) check.work({ ttl });
});

it.each([
  [5000, 5000],
  [18_000, 18_000],
  [1024, 1024],
  [-2.5, 0],
  [2 ** 40, 3650 * 86_400],
])('waits after a backoff function returns %d, for %d seconds', (wait, seconds) => {
  const report = vi.fn();
  const work = { attempts: 20, backoff: () => wait, report } as unknown as Work;
  const beforeMs = Date.now();
  const { dueAtMs } = failure(work, { attempts: 1, crashes: 0 }, new Error('no')) as { dueAtMs: number };
  expect(report).not.toHaveBeenCalled();
  expect(dueAtMs - seconds * 1000).toSatisfy((atMs: number) => atMs >= beforeMs && atMs <= Date.now());
});
