/** The round trips of a store's first calls, with 10 or 60 ms between all processes. */
import { beforeEach, expect, it } from 'vitest';
import { refusal } from '../support/stub-node.ts';
import { virtualCluster } from '../support/virtual-cluster.ts';
import { settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

it.each([
  { ms: 10, leader: 0, trips: 3 },
  { ms: 10, leader: 1, trips: 4 },
  { ms: 60, leader: 0, trips: 3 },
  { ms: 60, leader: 2, trips: 4 },
])('connect, set and close take $trips trips of $ms ms if node $leader leads', async ({ ms, leader, trips }) => {
  const { store, takeCalls } = virtualCluster({ roundTripsMs: [ms, ms, ms], quorumMs: ms, leaders: [leader] });
  await settled(store.set('k', 'v'));
  await settled(store.close());
  expect(Date.now()).toBe(trips * ms);
  expect(takeCalls()).toHaveLength(1);
});

it('a forwarded call fetches the map, and later ones go to the leader', async () => {
  const { store, takeCalls } = virtualCluster({ leaders: [1] });
  for (let count = 0; count < 4; count += 1) await settled(store.set('k', 'v'));
  expect(takeCalls().map(({ at }) => at)).toEqual([0, 0, 1, 1]);
});

it('the retry of a forwarded call keeps its idempotency key, and accepts a redirect', async () => {
  const { store, script, takeCalls } = virtualCluster({ leaders: [2] });
  script.override = ({ text }) => text.includes('Route: forward') && refusal('outcome_unknown');
  await settled(store.set('k', 'v'));
  const calls = takeCalls();
  expect(calls.map(({ at }) => at)).toEqual([0, 1, 2]);
  expect(new Set(calls.map(({ text }) => /Idempotency-Key: .+/.exec(text)![0])).size).toBe(1);
});

it('addresses that have no cluster when they are first asked still outvote a foreign one', async () => {
  const { store, script, takeCalls } = virtualCluster({ roundTripsMs: [10, 1, 1], leaders: [1] });
  script.override = ({ at }) => (at === 0 ? { clusterId: 'b'.repeat(32) } : Date.now() < 5 && { clusterId: '' });
  await settled(store.set('k', 'v'));
  expect(takeCalls().map(({ at }) => at)).toEqual([1]);
});
