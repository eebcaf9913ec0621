/** A store learns of a new leader from the first response, also if its calls are never redirected. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { Leaders } from '../../../src/client/routing/leaders.ts';
import { MapLoader } from '../../../src/client/routing/map-loader.ts';
import { startCluster } from '../../start-cluster.ts';

const calls: Record<string, (store: Store, prefix: string, lease: string) => Promise<unknown>> = {
  batch: (store, prefix) => store.batch([{ op: 'put', key: `${prefix}a`, value: 'v' }]),
  listing: (store, prefix) => store.page({ prefix }),
  'prefix delete': (store, prefix) => store.deletePrefix(prefix),
  grant: (store, prefix) => store.leases.grant({ near: prefix }),
  renewal: (store, _, lease) => store.leases.keepAlive(lease),
  'shared renewal': (store, _, lease) => Promise.all([store.leases.keepAlive(lease), store.leases.keepAlive(lease)]),
  revoke: (store, _, lease) => store.leases.revoke(lease),
  lock: (store) => store.withLock('job', () => undefined),
};

describe.each([
  { partitions: 1, prefix: 'job/', fastPath: true },
  { partitions: 4, prefix: '{job}/', fastPath: false },
])('with $partitions partitions', ({ partitions, prefix, fastPath }) => {
  let cluster: Awaited<ReturnType<typeof startCluster>>;
  const open = () =>
    connect(
      cluster.nodes.map(({ url }) => url),
      { timeoutMs: 30_000 },
    );

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3, partitions, settings: { limits: { fastPath } } });
  });
  afterAll(() => cluster.close());

  it.each(Object.entries(calls))('a %s corrects an outdated leader', async (_, call) => {
    await using store = open();
    using setMap = vi.spyOn(Leaders.prototype, 'setMap');
    while (setMap.mock.calls.length === 0) await store.page({ prefix });
    const leaders = setMap.mock.contexts[0] as Leaders;
    using _noMoreMaps = vi.spyOn(MapLoader.prototype, 'maybeLoad').mockReturnValue(undefined);
    const partition = leaders.partitionOf(Buffer.from(prefix))!;

    // Every attempt starts from a wrong hint. It is repeated because the leader may really move meanwhile.
    await vi.waitFor(async () => {
      const { id } = await store.leases.grant({ ttl: '10m', near: prefix });
      const leader = await cluster.leaderOf(partition);
      leaders.learnByUrl(partition, cluster.nodes.find(({ url }) => url !== leader.url)!.url);
      await call(store, prefix, id);
      expect(leaders.leaderOf(partition)).toBe(leader.url);
    }, 30_000);
  });
});
