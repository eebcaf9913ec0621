/** Statistics, history and events of real nodes with TLS and tokens, through the API, the client and the command line. */
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { schemas } from '../../../src/api/schemas.ts';
import { connect, type NodeStats, type Store } from '../../../src/client/connect.ts';
import { defaults } from '../../../src/config/config.ts';
import { readAheadBytes } from '../../../src/storage/directory/read-ahead.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';
import { systemHas } from '../../system.ts';

let cluster: SecureTestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ secure: true, partitions: 3 });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count);
const requestsOf = (nodes: NodeStats[]): number => sum(nodes.map(({ requests }) => requests!.total));
const syncsOf = (nodes: NodeStats[]): number => sum(nodes.flatMap(({ fsync }) => fsync!.seconds.counts));

test('every node reports all its figures, and polling does not count as requests', async () => {
  const before = await store.cluster.stats();
  expect(before.map(({ id, reachable }) => [id, reachable])).toEqual(['n1', 'n2', 'n3'].map((id) => [id, true]));
  for (const { version, leaders, uptimeMs, memoryBytes, disk, descriptors, certificate } of before) {
    expect(version).toMatch(/^\d+\.\d+\.\d+/);
    expect(leaders).toBe('spread');
    expect(Math.min(uptimeMs!, memoryBytes!, disk!.freeBytes, descriptors!.open)).toBeGreaterThan(0);
    expect(disk!.totalBytes).toBeGreaterThanOrEqual(disk!.freeBytes);
    expect(descriptors!.limit).toBeGreaterThan(descriptors!.open);
    expect(certificate!.expiresAt.getTime()).toBeGreaterThan(Date.now());
  }
  for (const { disk, space } of before) {
    const { diskFreeBytesMin, diskFreeBytesMargin } = defaults.storage;
    const spareBytes = disk!.freeBytes - diskFreeBytesMin - diskFreeBytesMargin;
    expect(space).toMatchObject({ spareBytes, compression: false });
    // The metadata group holds the admin token.
    expect(space!.replicaBytes).toBeGreaterThan(0);
  }
  const readAhead = readAheadBytes(cluster.dataRoot);
  expect(before.map(({ diskReads }) => diskReads?.readAheadBytes)).toEqual([readAhead, readAhead, readAhead]);
  await store.status();
  await cluster.request('PUT', '/v1/kv/a?route=forward', { body: '1' });
  const after = await store.cluster.stats();
  expect(requestsOf(after)).toBe(requestsOf(before) + 1);
  expect(syncsOf(after)).toBeGreaterThan(syncsOf(before));
});

test('the history names the hot partition, and counts batched operations', async () => {
  const { partition } = await store.cluster.locate('{hot}');
  const keys = Array.from({ length: 200 }, (_, index) => `{hot}${index}`);
  await store.batch(keys.map((key) => ({ op: 'put', key, value: 'v' })));
  await Promise.all(keys.slice(100).map((key) => store.get(key)));
  // The load is an average over about 15 seconds, or longer if a busy node samples late.
  const hottest = async () => {
    const [load] = (await store.cluster.history({ last: 10 })).partitions;
    return (
      load && [load.id, load.writesPerSecond > 6, load.readsPerSecond > 3, load.readsPerSecond < load.writesPerSecond]
    );
  };
  await expect.poll(hottest, { timeout: 60_000, interval: 250 }).toEqual([partition, true, true, true]);
  const busiest = async () =>
    Math.max(...(await store.cluster.history()).samples.map(({ total }) => total.eventLoopUtilization ?? 0));
  await expect.poll(busiest).toBeGreaterThan(0);
  const reportCores = async () =>
    (await store.cluster.history()).samples.at(-1)?.nodes.map(({ cores = 0, idleCores = NaN }) => idleCores <= cores);
  await expect.poll(reportCores, { timeout: 60_000, interval: 250 }).toEqual(Array(3).fill(systemHas('Linux')));
  const access = ['--ca', join(cluster.dataRoot, 'ca.pem'), '--token-file', join(cluster.dataRoot, 'admin.token')];
  const { stdout } = await run(['history', '--server', cluster.nodes[1]!.url, ...access]);
  expect(stdout).toMatch(/^time +operations\/s .*\n\d{4}-\S+Z +\d+\.\d /);
  expect(stdout).toMatch(new RegExp(`\\npartition +reads/s +writes/s\\n${partition} `));
  const operations = async () => {
    const { samples } = await store.cluster.history({ last: '5 min' });
    return sum([0, ...samples.map(({ total }) => 5 * total.operationsPerSecond)]);
  };
  await expect.poll(operations, { timeout: 60_000, interval: 250 }).toBeGreaterThan(150);
});

test('a killed node is unreachable, and the events show it go and return', async () => {
  const [first, , third] = cluster.nodes;
  const killedAt = Date.now();
  await third!.kill();
  expect((await store.cluster.stats())[2]).toEqual({ id: 'n3', reachable: false });
  await third!.restart();
  const changes = async () =>
    (await store.cluster.events()).filter(
      ({ type, node, at }) => type !== 'election' && node === 'n3' && at.getTime() >= killedAt,
    );
  const types = async () => [...new Set((await changes()).map(({ type }) => type))];
  await expect.poll(types, { timeout: 60_000 }).toEqual(['node_up', 'node_down']);

  const bodies = { stats: schemas.clusterStats, history: schemas.clusterHistory, events: schemas.clusterEvents };
  for (const [path, schema] of Object.entries(bodies)) {
    const check = new Ajv().compile(schema);
    check((await cluster.request('GET', `/v1/cluster/${path}`)).json());
    expect(check.errors).toBeNull();
  }
  const access = ['--ca', join(cluster.dataRoot, 'ca.pem'), '--token-file', join(cluster.dataRoot, 'admin.token')];
  const { stdout } = await run(['events', '--limit', '2', '--server', first!.url, ...access]);
  expect(stdout).toMatch(/^time +type +detail\n(\d{4}-\S+Z +\w+ +n\d .*\n){2}$/);
});
