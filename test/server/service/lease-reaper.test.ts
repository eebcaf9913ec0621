/** How many due leases a node works on at once. */
import { expect, test } from 'vitest';
import type { LeaseRecord } from '../../../src/core/kv/leases.ts';
import { LeaseReaper } from '../../../src/server/service/leases/reaper.ts';
import { settle, VirtualClock } from '../../cluster/virtual-clock.ts';

/** Each batch has a partition of its own, and stops at its first request until `finish` is called. */
function start() {
  const clock = new VirtualClock();
  const requests = new Map<number, (outcome: object) => void>();
  const lost = new Set<number>();
  const backend = {
    layout: () => undefined,
    leads: (partition: number) => !lost.has(partition),
    execute: ({ partition }: { partition: number }) => new Promise((resolve) => requests.set(partition, resolve)),
  };
  const reaper = new LeaseReaper({ clock, backend, limits: { requestTimeoutMsDefault: 5000 } } as never);
  const reap = (home: number, length: number, state = 'active'): void => {
    const records = Array.from({ length }, (_, at) => ({
      id: { home, revision: at + 1 },
      revision: at + 1,
      state,
      stubs: [],
    }));
    void reaper.reap(home, records as unknown as LeaseRecord[]);
  };
  const started = async (): Promise<number[]> => {
    await settle();
    return [...requests.keys()];
  };
  const finish = (partition: number) => requests.get(partition)?.({ type: 'shutting_down' });
  return { clock, lost, reap, started, finish };
}

test('the batches of a mass expiry take turns, and one whose leadership has moved is dropped', async () => {
  const { clock, lost, reap, started, finish } = start();
  for (const partition of [1, 2, 3, 4, 5]) reap(partition, 256);
  expect(await started()).toEqual([1, 2]);
  lost.add(3);
  finish(2);
  expect(await started()).toEqual([1, 2, 4]);
  finish(1);
  expect(await started()).toEqual([1, 2, 4, 5]);
  for (const partition of [4, 5]) finish(partition);
  await settle();
  expect(clock.pendingTimers()).toBe(0);
});

test('a batch that is stuck holds its place for two seconds, and frees it only once', async () => {
  const { clock, reap, started, finish } = start();
  for (const partition of [1, 2, 3, 4, 5]) reap(partition, 256);
  await clock.advance(1999);
  expect(await started()).toEqual([1, 2]);
  await clock.advance(1);
  finish(1);
  expect(await started()).toEqual([1, 2, 3, 4]);
});

test('an expiry does not wait for retried cleanups, nor a lone lease for a mass expiry', async () => {
  const { reap, started } = start();
  for (const partition of [1, 2, 3]) reap(partition, 256, 'ended');
  for (const partition of [4, 5, 6]) reap(partition, 256);
  reap(7, 1);
  expect(new Set(await started())).toEqual(new Set([1, 2, 4, 5, 7]));
});
