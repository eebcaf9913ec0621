/** Calls that cannot share a request are paced by their flow, on virtual time. */
import { beforeEach, expect, it, vi } from 'vitest';
import { virtualCluster } from '../support/virtual-cluster.ts';
import { settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

it('a burst of small requests starts slowly, however many connections are allowed', async () => {
  const options = { connectionsPerNode: 100_000, autoBatch: false };
  const { store, takeCalls } = virtualCluster({ roundTripsMs: [10], quorumMs: 90, ...options });
  await settled(store.set('first', 'v'));
  takeCalls();
  const sets = Array.from({ length: 1000 }, (_, n) => store.set(`k${n}`, 'v'));
  await vi.advanceTimersByTimeAsync(50);
  expect(takeCalls()).toHaveLength(256);
  await vi.advanceTimersByTimeAsync(100);
  expect(takeCalls().length).toBeGreaterThan(256);
  await settled(Promise.all(sets));
});
