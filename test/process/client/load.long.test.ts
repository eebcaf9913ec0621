/** One store under sustained load, and with part of the cluster unavailable. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect, type PartitionStatus, type Store } from '../../../src/client/connect.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { startCluster, type ClusterOptions, type TestCluster } from '../../start-cluster.ts';
import { sharedRequests } from '../support/shared-requests.ts';

async function start(options: ClusterOptions): Promise<{ cluster: TestCluster; store: Store }> {
  const cluster = await startCluster({ ...options, failover: true });
  onTestFinished(() => cluster.close());
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 30_000 },
  );
  onTestFinished(() => store.close());
  return { cluster, store };
}

function times<Item>(count: number, item: (index: number) => Item): Item[] {
  return Array.from({ length: count }, (_, index) => item(index));
}

function keysIn(partitions: readonly PartitionStatus[], count: number): string[] {
  const keys: string[] = [];
  for (let i = 0; keys.length < count; i += 1) {
    const hash = keyHash(Buffer.from(`key-${i}`));
    if (partitions.some(({ range: [low, high] }) => low <= hash && hash <= high)) keys.push(`key-${i}`);
  }
  return keys;
}

test('writes under one tag never fill the idempotency table', async () => {
  const idempotencyEntriesMax = 1000;
  const { cluster, store } = await start({ nodes: 1, partitions: 3, settings: { state: { idempotencyEntriesMax } } });
  for (let round = 0; round < 100; round += 1) {
    const results = await store.batch(times(100, (i) => ({ op: 'put', key: `{tag}/batch/${round}/${i}`, value: 'x' })));
    expect(results.find(({ type }) => type === 'failed')).toBeUndefined();
  }
  for (let round = 0; round < 100; round += 1) {
    await Promise.all(times(100, (i) => store.set(`{tag}/set/${round}/${i}`, 'x')));
  }
  expect(await store.count('{tag}/')).toBe(20 * idempotencyEntriesMax);

  // Other clients still have capacity, and the limit is enforced: records of an application's own keys do reach it.
  const other = connect(cluster.nodes[0]!.url);
  onTestFinished(() => other.close());
  await other.set('{tag}/other', 'x', { idempotencyKey: 'other' });
  const fill = async () => {
    const puts = times(100, (i) => ({ op: 'put', key: `{tag}/own/${i}`, value: 'x' }) as const);
    for (let round = 0; round <= idempotencyEntriesMax / 100; round += 1) {
      for (const result of await other.batch(puts, { idempotencyKey: `own-${round}` })) {
        if (result.type === 'failed') throw result.error;
      }
    }
  };
  await expect(fill()).rejects.toMatchObject({ status: 429 });
});

test('a partition without a quorum does not hold up calls to healthy partitions with the same leader', async () => {
  const { cluster, store } = await start({ nodes: 4, replicationFactor: 3 });
  for (let round = 0; round < 10; round += 1) await Promise.all(times(100, (i) => store.set(`warm-up/${i}`, 'x')));

  // Freezing both followers of one partition leaves a quorum to those that have a replica on the fourth node.
  const partitions = await vi.waitUntil(async () => {
    const status = await store.status();
    return status.partitions.every(({ leader }) => leader !== null) && status.partitions;
  }, 60_000);
  const followersOf = ({ leader, replicas }: PartitionStatus) =>
    replicas.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== leader);
  const survivorsOf = (stalled: PartitionStatus) =>
    partitions.filter(
      (other) =>
        other.leader === stalled.leader && followersOf(other).some((nodeId) => !followersOf(stalled).includes(nodeId)),
    );
  const stalled = partitions.find((partition) => survivorsOf(partition).length > 0)!;
  const [rounds, width] = [30, 10];
  const [stalledKeys, healthyKeys] = [keysIn([stalled], width), keysIn(survivorsOf(stalled), width)];
  const frozen = cluster.nodes.filter(({ nodeId }) => followersOf(stalled).includes(nodeId));
  const sharedBefore = await sharedRequests(cluster);
  for (const node of frozen) node.pause();

  // All calls have the same options and start together, so they may share requests. A node holds a stalled call for a
  // large part of its timeout. If healthy calls waited for that, the first stalled ones would expire within a few
  // rounds. There are also more stalled calls than connections.
  const options = { timeoutMs: 60_000 };
  const waiting: Promise<unknown>[] = [];
  const endedEarly: unknown[] = [];
  for (let round = 1; round <= rounds; round += 1) {
    const healthy = healthyKeys.map((key, i) => {
      waiting.push(store.increment(stalledKeys[i]!, options), store.get(stalledKeys[i]!, options));
      for (const call of waiting.slice(-2))
        void call.catch((error: unknown) => error).then((end) => endedEarly.push(end));
      return Promise.all([store.increment(key, options), store.get(key, options)]);
    });
    expect((await Promise.all(healthy)).map(([{ value }]) => value)).toEqual(times(width, () => String(round)));
    expect(endedEarly[0]).toBeUndefined();
  }

  for (const node of frozen) node.resume();
  await Promise.all(waiting);
  expect(await sharedRequests(cluster)).toBeGreaterThan(sharedBefore);
  for (const key of stalledKeys) expect((await store.get(key, options))?.text()).toBe(String(rounds));
});
