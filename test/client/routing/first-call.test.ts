/** The round trips of a store's first calls, with 10 or 60 ms between all processes. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { failureOf } from '../../../src/client/http/exchange.ts';
import type { Identity } from '../../../src/client/routing/cluster-identity.ts';
import { ClusterVote } from '../../../src/client/routing/cluster-vote.ts';
import { FirstContact } from '../../../src/client/routing/first-contact.ts';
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

it('addresses that are down when they are first asked still outvote a foreign one', async () => {
  let identity: Identity = failureOf('connection refused');
  const vote = new ClusterVote(['foreign', 'second', 'third'], async () => identity);
  vote.askOthers('foreign', 1000);
  await vi.advanceTimersByTimeAsync(10);
  identity = { type: 'node', clusterId: 'a' };
  expect(await vote.decide({ node: 'foreign', clusterId: 'b' }, 1000)).toBe('a');
});

describe('a call that waits for a slow address', () => {
  /** The other addresses respond at once, each with the id of its cluster. */
  function resultBeside(others: string[], clusterId?: string, pin = vi.fn<(clusterId: string) => void>()) {
    const contact = new FirstContact({
      named: ['slow', ...others.keys()].map(String),
      clusterId,
      identify: async (node) => ({ type: 'node', clusterId: others[Number(node)]! }),
      pin,
    });
    const result = new Promise((resolve) => setTimeout(resolve, 1000, 'checked'));
    return settled(contact.unlessOvertaken('slow', { result, isPending: true }));
  }

  it.each([{ others: ['a', 'a'] }, { others: ['b', 'a'], given: 'a' }])(
    'is taken over unsent with %j',
    async ({ others, given }) => {
      const pin = vi.fn<(clusterId: string) => void>();
      expect(await resultBeside(others, given, pin)).toMatchObject({ overtaken: true, neverSent: true });
      expect(pin.mock.calls).toEqual([['a']]);
    },
  );

  it.each([
    { others: ['a', 'b'] },
    { others: ['', ''] },
    { others: ['a', 'a', 'b'] },
    { others: ['b', 'b'], given: 'a' },
  ])('stays with %j', async ({ others, given }) => {
    expect(await resultBeside(others, given)).toBe('checked');
  });
});
