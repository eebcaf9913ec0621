/** When the batcher holds calls that arrive apart, and when it lets their requests overlap. */
import { beforeEach, expect, it, vi } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { virtualCluster } from '../support/virtual-cluster.ts';
import { settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

type Call = (store: Store, key: string) => Promise<unknown>;

const get: Call = (store, key) => store.get(key);
const set: Call = (store, key) => store.set(key, 'v');
const txn: Call = (store, key) => store.txn({ then: [{ op: 'put', key, value: 'v' }] });

/** After a warm-up, the store has a session, the map, the distances and the size of a response. */
async function warmed(cluster: ReturnType<typeof virtualCluster>, call = set) {
  for (let count = 0; count < 50; count += 1) await settled(call(cluster.store, 'k'));
  cluster.takeCalls();
  return cluster;
}

/** Starts calls in each of `ms` milliseconds, and returns how long the slowest took. */
async function arriveApart(store: Store, call: Call, { ms = 16, perMs = 1 } = {}): Promise<number> {
  const times: Promise<number>[] = [];
  for (let step = 0; step < ms; step += 1) {
    const startedAtMs = Date.now();
    for (let count = 0; count < perMs; count += 1) {
      times.push(call(store, String(times.length)).then(() => Date.now() - startedAtMs));
    }
    await vi.advanceTimersByTimeAsync(1);
  }
  return Math.max(...(await settled(Promise.all(times))));
}

it.each(Object.entries({ get, set, txn }))(
  'at a distance, sixteen calls of %s take two trips each',
  async (_, call) => {
    const { store, takeCalls } = await warmed(virtualCluster(), call);
    expect(await arriveApart(store, call)).toBe(20);
    expect(takeCalls()).toHaveLength(16);
  },
);

it('calls to a near leader overlap if its followers are far', async () => {
  const { store } = await warmed(virtualCluster({ roundTripsMs: [1, 30, 30], quorumMs: 30 }));
  expect(await arriveApart(store, set)).toBe(31);
});

it('calls to a near but slow majority share requests', async () => {
  const { store, takeCalls } = await warmed(virtualCluster({ roundTripsMs: [2, 2, 30], quorumMs: 17 }));
  await arriveApart(store, set);
  expect(takeCalls()).toHaveLength(2);
});

it('a node whose probes are scattered counts as busy, and not as distant', async () => {
  const cluster = virtualCluster({ roundTripsMs: [10, 1, 1] });
  let probes = 0;
  cluster.script.override = ({ at, path }) => at === 0 && path === '/livez' && { afterMs: 6 * ++probes };
  const { store, takeCalls } = await warmed(cluster);
  await arriveApart(store, set);
  expect(takeCalls()).toHaveLength(2);
});

it('many calls share requests at a distance too', async () => {
  const { store, takeCalls } = await warmed(virtualCluster());
  await arriveApart(store, set, { ms: 100, perMs: 10 });
  takeCalls();
  await arriveApart(store, set, { perMs: 10 });
  expect(takeCalls()).toHaveLength(5);
});

it('a stalled partition takes only half of the connections', async () => {
  const { store, script, takeCalls } = await warmed(virtualCluster({ connectionsPerNode: 12 }));
  script.override = ({ path }) => path !== '/livez' && { afterMs: 400 };
  await arriveApart(store, set);
  expect(takeCalls().map(({ path }) => path === '/v1/batches')).toEqual([...Array<boolean>(6).fill(false), true]);
});
