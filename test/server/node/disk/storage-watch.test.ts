import { expect, it, vi } from 'vitest';
import { StorageWatch } from '../../../../src/server/node/disk/storage-watch.ts';

function started(check: () => Promise<void>) {
  let timer: (() => void) | undefined;
  const after = (_: number, callback: () => void): (() => void) => {
    timer = callback;
    return () => (timer = undefined);
  };
  const watch = new StorageWatch({ dataDir: '/data', clock: { after } });
  const onLost = vi.fn();
  watch.start(check, onLost);
  const pass = async (seconds: number): Promise<void> => {
    for (let periods = 2 * seconds; periods > 0; periods -= 1) {
      timer?.();
      await Promise.resolve();
    }
  };
  return { watch, onLost, pass };
}

it.each([
  ['log', 3],
  ['state', 30],
] as const)('reports a batch of the %s that takes over %d s, until it ends', async (database, seconds) => {
  const { watch, pass } = started(() => Promise.resolve());
  watch.begun(database);
  await pass(seconds);
  expect(watch.stall()).toBeUndefined();
  await pass(1);
  expect(watch.stall()).toEqual({
    stalledMs: (seconds + 1) * 1000,
    reason: `the disk of /data is not responding: a write to the ${database} has taken over ${seconds} s`,
  });
  watch.ended(database);
  expect(watch.stall()).toBeUndefined();
});

it('runs one check at a time, and reports one that hangs as a stall', async () => {
  const check = vi.fn(() => new Promise<void>(() => undefined));
  const { watch, onLost, pass } = started(check);
  await pass(11);
  expect([check.mock.calls.length, onLost.mock.calls.length]).toEqual([1, 0]);
  expect(watch.stall()?.reason).toContain('a check of its files');
});

it('reports a failed check once', async () => {
  const lost = new Error('lost');
  const { onLost, pass } = started(() => Promise.reject(lost));
  await pass(2);
  expect(onLost.mock.calls).toEqual([[lost]]);
});

it('ignores a check that fails after it was stopped', async () => {
  let fail = (): void => undefined;
  const { watch, onLost, pass } = started(() => new Promise((_, reject) => (fail = () => reject(new Error('closed')))));
  await pass(1);
  watch.stop();
  fail();
  await pass(1);
  expect(onLost).not.toHaveBeenCalled();
});
