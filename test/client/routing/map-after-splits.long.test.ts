/** A store learns of splits from whichever kind of call it makes. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { Caller } from '../../../src/client/calls/caller.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { Leaders } from '../../../src/client/routing/leaders.ts';
import { MapLoader } from '../../../src/client/routing/map-loader.ts';
import { startCluster } from '../../start-cluster.ts';
import { ok, startStub } from '../support/stub-node.ts';

const keys = Array.from({ length: 32 }, (_, number) => `key/${number}`);
/** After 1 partition has become 4, the quarters of the hash space have the ids 1, 3, 2 and 4. */
const keyInQuarter = (quarter: number) => keys.find((key) => keyHash(Buffer.from(key)) >>> 30 === quarter)!;
const putAll = (store: Store, names: string[]) =>
  store.txn({ then: names.map((key) => ({ op: 'put', key, value: 'v' })) });

const calls: Record<string, (store: Store) => Promise<unknown>> = {
  'bursts of writes': (store) => Promise.all(keys.map((key) => store.set(key, 'v'))),
  'bursts of reads': (store) => Promise.all(keys.map((key) => store.get(key))),
  'bursts of transactions': (store) => Promise.all(keys.map((key) => putAll(store, [key]))),
  'transactions whose home has not changed': (store) => putAll(store, [keyInQuarter(0), keyInQuarter(3)]),
  batches: (store) => store.batch(keys.map((key) => ({ op: 'get', key }))),
  listings: (store) => store.page({ prefix: 'key/' }),
  counts: (store) => store.count({ prefix: 'key/' }),
  'prefix deletes': (store) => store.deletePrefix('other/'),
  locks: async (store) => (await store.lock('job')).release(),
};

describe('after 1 partition has become 4', () => {
  const clients = new Map<string, { readonly store: Store; readonly leaders: Leaders }>();
  let cluster: Awaited<ReturnType<typeof startCluster>>;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1, partitions: 1 });
    const open = () => connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
    for (const name of [...Object.keys(calls), 'home']) {
      using setMap = vi.spyOn(Leaders.prototype, 'setMap');
      const store = open();
      while (setMap.mock.calls.length === 0) await calls['bursts of reads']!(store);
      clients.set(name, { store, leaders: setMap.mock.contexts[0] as Leaders });
    }
    await using admin = open();
    await admin.cluster.setPartitions({ count: 4 });
    await vi.waitUntil(async () => (await admin.cluster.partitioning()).count === 4, 60_000);
  });

  afterAll(async () => {
    for (const { store } of clients.values()) await store.close();
    await cluster.close();
  });

  it.each(Object.keys(calls))('a store that sends only %s learns the map', async (name) => {
    const { store, leaders } = clients.get(name)!;
    expect(leaders.partitionCount).toBe(1);
    using load = vi.spyOn(MapLoader.prototype, 'maybeLoad');
    await calls[name]!(store);
    await expect.poll(() => load.mock.calls.length).toBeGreaterThan(0);
    await expect.poll(() => calls[name]!(store).then(() => leaders.partitionCount)).toBe(4);
  });

  it('a transaction is routed by its lowest hash, so that its response agrees with the map', async () => {
    const { store, leaders } = clients.get('home')!;
    await expect.poll(() => store.get(keyInQuarter(3)).then(() => leaders.partitionCount)).toBe(4);
    using load = vi.spyOn(MapLoader.prototype, 'maybeLoad');
    await putAll(store, [keyInQuarter(2), keyInQuarter(1)]);
    expect(load).not.toHaveBeenCalled();
  });
});

it('fetches the map now and then if the responses for a key name no leader, as those of locks', async () => {
  const node = await startStub(() => ({ ...ok({}), headers: { 'Flotilla-Node': 'n1' } }));
  onTestFinished(() => node.close());
  const caller = new Caller({ servers: [node.url], connectionsPerNode: 1, failFast: true });
  onTestFinished(() => caller.close());
  using load = vi.spyOn(caller.routing.loader, 'maybeLoad');
  const call = { method: 'POST', path: '/v1/locks/job', key: Buffer.from('job'), timeoutMs: 30_000 } as const;
  for (let count = 0; count < 50; count += 1) await caller.call(call);
  expect(load).toHaveBeenCalledOnce();
});
