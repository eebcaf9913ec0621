/** Concurrent writes with the application's idempotency keys, on real nodes. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type ConnectOptions } from '../../../src/client/connect.ts';
import { open } from '../../../src/embedded/open.ts';
import { startCluster } from '../../start-cluster.ts';
import { startBalancer } from '../support/balancer.ts';
import { writeOnce } from '../support/supplied-keys.ts';

function connected(urls: string | string[], options: ConnectOptions = {}) {
  const store = connect(urls, { timeoutMs: 60_000, ...options });
  onTestFinished(() => store.close());
  return store;
}

test('each is applied once although responses are lost and a leader is killed', async () => {
  const cluster = await startCluster({ nodes: 3, partitions: 3, failover: true });
  onTestFinished(() => cluster.close());
  const running = () => cluster.nodes.filter(({ state }) => state === 'running').map(({ url }) => url);
  const balancer = await startBalancer(running);
  const stores = [connected(balancer.url, { discovery: false }), connected(running())];
  const victim = await cluster.mostLeading();
  let killed: Promise<void> | undefined;
  balancer.loses = () => {
    if (balancer.shared.length === 6) killed = victim.kill();
    return balancer.shared.length % 3 === 0;
  };

  const retries: Awaited<ReturnType<typeof writeOnce>>[] = [];
  let rounds = 0;
  const keepWriting = async (at: number) => {
    while (balancer.shared.length < 15) retries.push(await writeOnce(stores[at % 2]!, `round${rounds++}`, 40));
  };
  await Promise.all([0, 1, 2, 3].map(keepWriting));
  await killed;

  expect(balancer.shared).not.toContain(400);
  const alone = connected(running(), { autoBatch: false });
  const sharing = connected(running());
  for (const [at, retry] of retries.entries()) await retry(at % 4 === 0 ? alone : sharing);
}, 300_000);

test('a put of a lease that was never granted has the same record beside a put to another partition', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 2 });
  onTestFinished(() => cluster.close());
  const store = connected(cluster.nodes[0]!.url);
  const keys = new Map<number, string>();
  for (let at = 0; keys.size < 2; at += 1) keys.set((await store.cluster.locate(`k${at}`)).partition, `k${at}`);
  const lease = '1-999999';
  const ops = [...keys.values()].map((key) => ({ op: 'put', key, value: 'v', lease }));
  const body = JSON.stringify({ batches: [{ ops, idempotencyKeys: [...keys.values()] }] });
  const refused = { code: 'lease_not_found' };
  const response = await cluster.request('POST', '/v1/batches', { body });
  expect(response.json()).toMatchObject({ results: [{ error: refused }, { error: refused }] });
  for (const key of keys.values()) {
    await expect(store.set(key, 'v', { lease, idempotencyKey: key })).rejects.toMatchObject(refused);
  }
});

test('those of an embedded store share log entries, and are applied once', async () => {
  const store = await open(undefined, { temporary: true, timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  await writeOnce(store, 'starting');
  const retry = await writeOnce(store, 'shared');
  await retry(store);
  const entries = await store.getMany(['shared/1', 'shared/3']);
  expect(entries[0]!.revision).toBe(entries[1]!.revision);
});
