/** While one partition is unavailable, a write needs only its own partitions and that of the catalog. */
import { expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { startCluster } from '../../start-cluster.ts';

const schema = z.object({ email: z.string(), n: z.number().default(0) });
const indexes = { email: { fields: ['email'], unique: true } } as const;
const plainOf = (own: Store, name: string) => collection(own, name, { schema });

it('writes go on in a new and in an upgraded collection, and keep their indexes', { timeout: 180_000 }, async () => {
  const cluster = await startCluster({ nodes: 3, partitions: 6, replicationFactor: 1 });
  onTestFinished(() => cluster.close());
  function clientOf(url: string): Store {
    const client = connect(url, { timeoutMs: 30_000 });
    onTestFinished(() => client.close());
    return client;
  }
  const metadataLeader = (await cluster.leaderOf(0))!;
  const lost = cluster.nodes.find((node) => node !== metadataLeader)!;
  const store = clientOf(metadataLeader.url);

  /** The first name whose keys all avoid the node that will be lost. */
  async function survivor(stem: string, keysOf: (name: string) => string[]): Promise<string> {
    const { partitions } = await store.status();
    const isLost = (key: string) =>
      partitions.some(({ range: [from, to], leader }) => {
        const hash = keyHash(Buffer.from(key));
        return leader === lost.nodeId && from <= hash && hash <= to;
      });
    for (let n = 0; ; n += 1) if (!keysOf(`${stem}${n}`).some(isLost)) return `${stem}${n}`;
  }
  const keysOf = (name: string) =>
    ['builds/catalog', 'records/ada', 'records/bob', 'unique/email/s:a!'].map((key) => `${name}/${key}`);
  const [bare, indexed, upgraded, older] = await Promise.all(
    ['bare', 'indexed', 'upgraded', 'older'].map((stem) => survivor(stem, keysOf)),
  );

  await plainOf(store, bare!).insert('first', { email: 'first' });
  for (const name of [upgraded, older]) await store.setJson(`${name}/records/first`, { email: 'first' });
  await Promise.all(
    [indexed!, upgraded!, older!].map((name) => collection(store, name, { schema, indexes }).buildIndexes()),
  );
  await plainOf(store, upgraded!).upgradeIndexes();
  await lost.kill();

  const later = clientOf(metadataLeader.url);
  const limit = { timeoutMs: 10_000 };
  for (const own of [store, later]) {
    for (const name of [bare!, indexed!, upgraded!]) {
      const users = own === store || name === bare ? plainOf(own, name) : collection(own, name, { schema, indexes });
      await users.insert('ada', { email: 'a' }, limit);
      await own.transaction((tx) => users.in(tx).update('ada', { n: 1 }), limit);
      const twin = await users.set('bob', { email: 'a' }, limit).catch((error: unknown) => error);
      expect(twin).toMatchObject(name === bare ? { email: 'a' } : { code: 'duplicate' });
      await users.deleteMany(['ada', 'bob'], limit);
    }
  }
  // A builder of 0.9 may have announced an index in the lost partition.
  const waiting = plainOf(later, older!).insert('ada', { email: 'a' }, { timeoutMs: 500 });
  await expect(waiting).rejects.toMatchObject({ outcome: 'not_applied' });
});
