/** A write of a collection or queue never misses its transaction silently. */
import { randomUUID } from 'node:crypto';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, type Store, type Tx } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { all, intercepted } from '../../client/support/intercepted.ts';
import { useStore } from '../../client/support/store-setup.ts';

interface Writer {
  readonly alone: (id: string) => Promise<unknown>;
  readonly within: (tx: Tx, id: string, value?: unknown) => Promise<unknown>;
  readonly count: () => Promise<number>;
}

const schema = z.object({ n: z.number() });
const writers: Record<string, (store: Store) => Writer> = {
  queue(store) {
    const jobs = queue(store, 'own', { schema });
    return {
      alone: (id) => jobs.add({ n: 1 }, { id }),
      within: (tx, id, value = { n: 1 }) => jobs.in(tx).add(value as never, { id }),
      count: async () => (await jobs.counts()).waiting,
    };
  },
  collection(store) {
    const records = collection(store, 'own', { schema });
    return {
      alone: (id) => records.set(id, { n: 1 }),
      within: (tx, id, value = { n: 1 }) => records.in(tx).insert(id, value as never),
      count: () => records.count(),
    };
  },
};

let root: Store;
const setup = useStore({ nodes: 1, partitions: 2, clientPerTest: true }, (own) => (root = own));

let otherCluster: TestCluster;
beforeAll(async () => {
  otherCluster = await startCluster({ nodes: 1, partitions: 1 });
  return () => otherCluster.close();
});

describe.each(Object.entries(writers))('a write of a %s', (_, writerOf) => {
  let prefix: string;
  let store: Store;
  let writer: Writer;
  beforeEach(() => {
    prefix = `${randomUUID()}/`;
    store = root.namespace(prefix);
    writer = writerOf(store);
  });

  it('is refused if it lacks in(tx), and only then', async () => {
    await Promise.all([store.transaction((tx) => writer.within(tx, 'a')), writer.alone('b')]);
    const running = store.transaction(async (tx) => {
      await tx.get('k');
      await writer.alone('c');
    });
    await expect(running).rejects.toThrow('Use own.in(tx).');
    await store.transaction(() => store.outsideTransaction(() => writer.alone('d')));
    expect(await writer.count()).toBe(3);
  });

  it('is part of the transaction even if it is not awaited', async () => {
    await store.transaction((tx) => ['a', 'b'].forEach((id) => void writer.within(tx, id)));
    expect(await writer.count()).toBe(2);
  });

  it('fails the transaction with an error that nothing awaits, but not with one that is caught', async () => {
    const ignoring = store.transaction(async (tx) => {
      void writer.within(tx, 'a', 'invalid');
      await tx.get('k');
      tx.set('k', 'ignored');
    });
    await expect(ignoring).rejects.toMatchObject({ code: 'invalid_value' });
    expect(await store.has('k')).toBe(false);
    await store.transaction((tx) => writer.within(tx, 'a', 'invalid').catch(() => tx.set('k', 'caught')));
    expect(await store.has('k')).toBe(true);
  });

  it('refuses a transaction of another namespace', async () => {
    for (const other of [root, store.namespace('inner/')]) {
      await expect(other.transaction((tx) => writer.within(tx, 'a'))).rejects.toThrow('another namespace');
    }
    await root
      .namespace(prefix.slice(0, 4), { overlapping: true })
      .namespace(prefix.slice(4))
      .transaction((tx) => writer.within(tx, 'a'));
    expect(await writer.count()).toBe(1);
  });

  it('accepts a transaction of another client, but not of another cluster', async () => {
    await using same = setup.storeToClose();
    await same.namespace(prefix).transaction((tx) => writer.within(tx, 'a'));
    expect(await writer.count()).toBe(1);

    await using other = connect(otherCluster.nodes[0]!.url);
    await expect(other.namespace(prefix).transaction((tx) => writer.within(tx, 'b'))).rejects.toThrow(
      'another cluster',
    );
    expect(await other.count()).toBe(0);
  });
});

describe('a collection', () => {
  const declare = (store: Store) =>
    collection(store, 'own', { schema, indexes: { n: { fields: ['n'], unique: true } } });
  let store: Store;
  let records: ReturnType<typeof declare>;
  beforeEach(async () => {
    store = root.namespace(`${randomUUID()}/`);
    records = declare(store);
    await records.buildIndexes();
    await records.insertMany([1, 2].map((n) => ({ id: `r${n}`, value: { n: 100 * n } })));
  });

  it('refuses every read that lacks in(tx)', async () => {
    const reads: (() => Promise<unknown>)[] = [
      () => records.get('r1'),
      () => records.getRaw('r1'),
      () => records.getMany(['r1']),
      () => all(records.list()),
      () => records.page(),
      () => records.count(),
      () => records.by('n').get(100),
      () => records.by('n').count(),
    ];
    for (const read of reads) {
      await expect(store.transaction(read)).rejects.toThrow('Use own.in(tx).');
      await store.transaction(() => store.outsideTransaction(read));
    }
  });

  it("lets update's function read the store, because it has no tx", async () => {
    const added = async ({ n }: { n: number }) => ({ n: n + (await records.get('r2'))!.n });
    expect(await records.update('r1', added)).toEqual({ n: 300 });
  });

  it('reads several records at one moment, unless that is not wanted', async () => {
    const given: unknown[] = [];
    const getMany = (send: () => unknown, _: unknown, { atomic }: { atomic?: boolean }) => (given.push(atomic), send());
    const watched = declare(intercepted(store, { getMany }));
    await watched.getMany(['r1', 'r2']);
    await watched.getMany(['r1', 'r2'], { atomic: false });
    await all(watched.by('n').list({ consistency: 'latest' }));
    expect(given).toEqual([undefined, false, false]);
  });
});
