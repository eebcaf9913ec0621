/** Splits on real nodes, through the routes, the client and the commands. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type ClusterOptions } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';

const keys = Array.from({ length: 300 }, (_, number) => `key/${String(number).padStart(3, '0')}`);

async function start(options: ClusterOptions) {
  const cluster = await startCluster(options);
  onTestFinished(() => cluster.close());
  const urls = cluster.nodes.map(({ url }) => url);
  const security = options.secure === true ? { token: cluster.token!, tls: { ca: cluster.ca! } } : {};
  const store = connect(urls, { ...security, timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return { cluster, store, urls, command: (...words: string[]) => run([...words, '--server', urls.join()]) };
}

test('the commands split a cluster under writes, a watch misses no event, and a blocked split is shown', async () => {
  const { cluster, store, command } = await start({ partitions: 'auto' });
  const written = await Promise.all(keys.map((key) => store.set(key, key, { ttl: '1h' })));
  const seen = new Map<string, number[]>();
  const from = await store.watchCursor('counter/');
  const stop = new AbortController();
  const watching = (async () => {
    for await (const change of store.watch('counter/', { from, signal: stop.signal })) {
      if (change.type === 'put') seen.set(change.keyText, [...(seen.get(change.keyText) ?? []), Number(change.text())]);
    }
  })();
  const load = { isOver: false, rounds: 0 };
  const counters = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map((name) => `counter/${name}`);
  const writing = (async () => {
    for (; !load.isOver; load.rounds += 1) {
      await Promise.all(counters.map((key) => store.increment(key)));
      await sleep(100);
    }
  })();

  expect((await command('partition', 'count')).stdout).toBe('partitions: 1, auto on\n');
  expect((await command('partition', 'split', '1', '--dry-run')).stdout).toMatch(
    /^partition 1: split off partition 2, about [\d.]+ kB\n.*\nDry run: nothing was changed.\n$/,
  );
  expect((await command('partition', 'split', '1', '--wait')).stdout).toContain('partitions: 2, auto on\n');
  expect((await command('partition', 'auto', 'off')).stdout).toContain('partitions: 2, auto off\n');
  expect(await command('partition', 'count', '6', '--wait')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('partitions: 6, auto off\n') as unknown,
  });
  expect((await command('partition', 'count', '5')).stderr).toContain(
    'has 6 partitions, and partitions cannot be merged',
  );
  load.isOver = true;
  await writing;

  const rounds = Array.from({ length: load.rounds }, (_, round) => round + 1);
  await expect.poll(() => counters.map((key) => seen.get(key))).toEqual(counters.map(() => rounds));
  stop.abort();
  await watching;
  const entries = await store.getMany(keys);
  expect(entries.map((entry) => [entry?.text(), entry?.etag])).toEqual(keys.map((key, at) => [key, written[at]!.etag]));
  const counted = async () => (await store.status()).partitions.reduce((sum, partition) => sum + partition.keys!, 0);
  await expect.poll(counted).toBe(keys.length + counters.length);
  const details = async () => (await store.cluster.events()).map(({ detail }) => detail);
  await expect.poll(details).toContain('partition 1 has split off partition 2');
  await expect
    .poll(async () => (await cluster.request('GET', '/metrics')).text())
    .toContain('\nflotilla_splits_total 5\n');

  await expect.poll(() => store.cluster.partitioning()).toMatchObject({ splits: [] });
  await cluster.nodes[2]!.kill();
  const refusal = () => store.cluster.splitPartition(1, { dryRun: true }).catch((error: unknown) => error);
  await expect.poll(refusal).toMatchObject({ code: 'change_refused', detail: 'n3 holds partition 1, and is not up' });
  await store.cluster.setPartitions({ count: 7 });
  await expect
    .poll(async () => (await command('ops')).stdout)
    .toContain('partitions: 6, target 7, auto off, blocked: n3 holds');
  expect((await command('doctor')).stdout).toMatch(/WARN +partitions +a split is waiting: n3 holds partition \d/);
});

test('the routes check their input, and need an admin token', async () => {
  const { cluster, store, urls } = await start({ nodes: 1, partitions: 1, secure: true });
  const headers = { 'Content-Type': 'application/json' };
  const put = async (body: object) =>
    (await cluster.request('PUT', '/v1/cluster/partitions', { headers, body: JSON.stringify(body) })).status;
  const bodies = [{}, { count: 0 }, { count: 4097 }, { count: 'auto' }, { auto: 'on' }, { count: 1 }];
  expect(await Promise.all(bodies.map(put))).toEqual([400, 400, 400, 400, 400, 202]);
  for (const id of ['0', '2', '01', 'x']) {
    expect((await cluster.request('POST', `/v1/cluster/partitions/${id}/split`)).status).toBe(404);
  }
  const { token } = await store.auth.createToken({ name: 'monitor', roles: ['monitor'] });
  await using monitor = connect(urls, { token, tls: { ca: cluster.ca! } });
  await expect(monitor.cluster.splitPartition(1)).rejects.toMatchObject({ code: 'forbidden' });
  await expect(monitor.cluster.setPartitions({ count: 2 }, { dryRun: true })).rejects.toMatchObject({
    code: 'forbidden',
  });
  expect(await monitor.cluster.partitioning()).toEqual({ count: 1, target: 1, auto: false, splits: [] });
});
