/** The newest release detaches a counter from its lease by default, and gives an existing counter no TTL. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

type Increment = (store: Store, key: string) => Promise<unknown>;

/** The key is also the idempotency key. The other keys make the last transaction span partitions. */
const increments: Record<string, Increment> = {
  alone: (store, key) => store.increment(key, { ttl: '1h', idempotencyKey: key }),
  batch: async (store, key) => (await store.batch([{ op: 'increment', key, ttl: '1h' }], { idempotencyKey: key }))[0],
  txn: async (store, key) => {
    const then = [key, 'a', 'b', 'c', 'd'].map((one) => ({ op: 'increment', key: one, ttl: '1h' }) as const);
    return (await store.txn({ then }, { idempotencyKey: key })).results[0];
  },
};

test('a retried increment counts once, whichever releases the clients and nodes of its attempts run', async () => {
  // With one replica per partition, each node keeps leading its own, so the cluster has leaders of both releases.
  const { cluster, client } = await startReleased(release, 2, { nodes: 2, replicationFactor: 1 });
  const [upgraded, old] = cluster.nodes as [TestNode, TestNode];
  await replacer(cluster, () => Promise.resolve())(upgraded, workingTree);
  // Without discovery, the node that a client names parses its requests, and forwards them.
  const paths = [upgraded, old].flatMap((node) =>
    [connect, client.connect].map((open) => ({ node, store: open(node.url, { discovery: false, timeoutMs: 60_000 }) })),
  );
  for (const { store } of paths) onTestFinished(() => store.close());
  const admin = paths[0]!.store;
  const lease = await admin.leases.grant({ ttl: '1h' });

  const kept: string[] = [];
  for (const [name, increment] of Object.entries(increments)) {
    for (const [at, first] of paths.entries()) {
      const key = `counter/${name}/${at}`;
      await admin.set(key, '1', { lease: lease.id });
      const { value, etag } = (await increment(first.store, key)) as { value: string; etag: string };
      expect(value).toBe('2');
      if (first.node === upgraded) kept.push(key);
      for (const { store } of paths) expect(await increment(store, key)).toMatchObject({ value, etag });
      const entry = await admin.get(key);
      expect([entry?.text(), entry?.expiresAt]).toEqual(['2', expect.any(Date)]);
    }
  }

  // The client itself asks an update to keep the lease, so that works at a node of either release.
  for (const [at, { store }] of [paths[0]!, paths[2]!].entries()) {
    await admin.set(`updated/${at}`, '1', { lease: lease.id });
    await store.update(`updated/${at}`, () => '2');
    kept.push(`updated/${at}`);
  }
  await admin.set('detached', '1', { lease: lease.id });
  await paths[2]!.store.increment('detached', { keepLease: false });
  expect((await admin.leases.get(lease.id, { keys: true }))?.keys?.toSorted()).toEqual(kept.toSorted());
}, 300_000);
