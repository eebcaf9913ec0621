import { expect, test } from 'vitest';
import { RenewalLog } from './renewal-log.ts';

test('a lone keepalive is proposed at once, and those that arrive meanwhile share the next entry', async () => {
  const log = new RenewalLog();
  const ids = [log.grant(), log.grant(), { home: 1, revision: 99 }, log.grant()];
  const calls = ids.map((id) => log.keepAlive([id]));
  expect(log.entries).toEqual([1]);
  await log.acknowledgeAll();
  expect(await Promise.all(calls)).toEqual([['renewed'], ['renewed'], ['lease_not_found'], ['renewed']]);
  void log.keepAlive(ids);
  expect(log.entries).toEqual([1, 3, 4]);
});

test('a slow entry does not hold back the next', async () => {
  const log = new RenewalLog();
  for (let count = 0; count < 3; count += 1) void log.keepAlive([log.grant()]);
  await log.fireTimers();
  expect(log.entries).toEqual([1, 2]);
});

test('no keepalive waits at a distance', () => {
  const log = new RenewalLog(10);
  for (let count = 0; count < 3; count += 1) void log.keepAlive([log.grant()]);
  expect(log.entries).toEqual([1, 1, 1]);
});

test('an entry has one timeout, and no more ids than a request may have', async () => {
  const log = new RenewalLog();
  const id = log.grant();
  for (const length of [1, 600, 401, 400]) void log.keepAlive(Array.from({ length }, () => id));
  void log.keepAlive([id, id], { timeoutMs: 10 });
  await log.acknowledgeAll();
  expect(log.entries).toEqual([1, 401, 2, 1000]);
});
