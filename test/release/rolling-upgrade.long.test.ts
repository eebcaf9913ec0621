/** A cluster of d795091 is upgraded one node at a time while the released client and the current one write to it. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { supportedLevel } from '../../src/base/feature-levels.ts';
import { connect } from '../../src/client/connect.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { startCluster, type TestCluster, type TestNode } from '../start-cluster.ts';
import { ClientWorkload } from '../process/support/client-workload.ts';
import { pauseLoad } from '../process/support/load-pause.ts';
import { sharedRequests } from '../process/support/shared-requests.ts';
import { readFiles } from '../storage/directories.ts';
import { launch, workingTree } from './support/builds.js';
import { replacer, splitAll, startReleased, startWriter, useRelease } from './support/upgrade.ts';

const release = useRelease('d795091');

function finalize(cluster: TestCluster) {
  return cluster.request('POST', '/v1/cluster/upgrade/finalize', {
    node: cluster.nodes[0]!,
    headers: { 'Flotilla-Timeout-Ms': '30000' },
    timeoutMs: 60_000,
  });
}

test('a rolling upgrade, a rollback, finalizing and splits fail no write, lose none and repeat none', async () => {
  const { cluster, client, urls } = await startReleased(release);
  const writers = [
    startWriter(client.connect(urls, { timeoutMs: 30_000 }), 'released'),
    startWriter(connect(urls, { timeoutMs: 30_000 }), 'current'),
  ];
  for (const { store } of writers) onTestFinished(() => store.close());
  const keepWriting = async () => {
    const goals = writers.map(({ watched, errors }) => ({ watched, errors, goal: watched.length + 10 }));
    for (const { watched, errors, goal } of goals) {
      await expect.poll(() => watched.length >= goal || errors.length > 0, { timeout: 60_000 }).toBe(true);
      expect(errors).toEqual([]);
    }
  };

  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const replace = replacer(cluster, keepWriting);
  const statusAt = async (node: TestNode) => (await cluster.request('GET', '/v1/cluster/upgrade', { node })).json();
  const increment = async (node: TestNode) => {
    const body = JSON.stringify({ ops: [{ op: 'increment', key: 'counter' }] });
    const headers = { 'Content-Type': 'application/json', 'Flotilla-Timeout-Ms': '30000' };
    return (await cluster.request('POST', '/v1/batch', { node, body, headers, timeoutMs: 60_000 })).json();
  };

  await keepWriting();
  await replace(first, workingTree);
  await replace(second, workingTree);
  const tooOld = `${third.nodeId} supports feature level 1, but level ${supportedLevel} is required: upgrade that node`;
  await expect.poll(() => statusAt(first)).toMatchObject({ state: 'pending', activeLevel: 1, blockers: [tooOld] });
  expect((await finalize(cluster)).json()).toMatchObject({ code: 'change_refused' });
  const statsAt = async (node: TestNode) => (await cluster.request('GET', '/v1/cluster/stats', { node })).json();
  const measured = expect.objectContaining({ reachable: true, memoryBytes: expect.any(Number) as number }) as object;
  await expect.poll(() => statsAt(first)).toEqual({ nodes: [measured, measured, { id: 'n3', reachable: true }] });
  expect((await cluster.request('GET', '/v1/cluster/events', { node: first })).text()).toContain('"election"');

  await replace(third, workingTree);
  expect(await increment(first)).toMatchObject({ code: 'feature_not_enabled' });
  await replace(second, release);
  await replace(second, workingTree);

  await expect.poll(async () => (await finalize(cluster)).status, { timeout: 60_000 }).toBe(200);
  for (const [index, node] of cluster.nodes.entries()) {
    expect(await increment(node)).toMatchObject({ results: [{ value: String(index + 1) }] });
    expect(await statusAt(node)).toMatchObject({ state: 'finalized', activeLevel: supportedLevel });
    expect((await cluster.request('GET', '/metrics', { node })).text()).toContain(
      `\nflotilla_feature_level_active ${supportedLevel}\n`,
    );
  }
  await expect(replace(second, release)).rejects.toThrow();
  expect(second.stderr()).toContain(`is at feature level ${supportedLevel}, and this program knows 1`);
  await replace(second, workingTree);

  await splitAll(writers[1]!.store, keepWriting);

  for (const writer of writers) writer.stopped = true;
  await Promise.all(writers.map(({ done }) => done));
  for (const { store, name, rounds, watched, errors } of writers) {
    expect(errors).toEqual([]);
    expect((await store.get(name))?.text()).toBe(String(rounds));
    const values = [];
    for await (const { text } of store.scan({ prefix: `${name}/` })) values.push(text());
    expect(values).toEqual(Array(3 * rounds).fill(name));
    await expect.poll(() => watched.at(-1)).toBe(rounds);
    expect(watched).toEqual(watched.map((_, index) => watched[0]! + index));
  }
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/"level":60|quarantin|set aside|corrupt/i);
}, 600_000);

test('concurrent calls of both clients are linearizable on a released, mixed, upgraded and finalized cluster', async () => {
  const { cluster, client, urls } = await startReleased(release);
  // Each client also retries the other's writes with their idempotency keys.
  const [released, current] = [client.connect(urls), connect(urls)];
  const shared = { callers: 24, increments: false };
  const workloads = [
    new ClientWorkload({
      ...shared,
      prefix: 'old/',
      store: client.connect(urls),
      otherStore: current,
      aborts: false,
      mislabelsResentBatches: true,
    }),
    new ClientWorkload({ ...shared, prefix: 'new/', store: connect(urls), otherStore: released, aborts: true }),
  ];
  for (const workload of workloads) onTestFinished(() => workload.stop());
  const keepWriting = () => Promise.all(workloads.map((workload) => workload.progress(300)));
  const replace = replacer(cluster, keepWriting);

  await keepWriting();
  for (const member of cluster.nodes) await replace(member, workingTree);
  expect(await sharedRequests(cluster)).toBe(0);
  await expect.poll(async () => (await finalize(cluster)).status, { timeout: 60_000 }).toBe(200);
  // The running client finds out by itself that it may batch now, which takes up to half a minute.
  const sharedAfterPause = () => pauseLoad(1000).then(() => sharedRequests(cluster));
  await expect.poll(sharedAfterPause, { timeout: 120_000, interval: 100 }).toBeGreaterThan(0);
  await keepWriting();
  await replace(cluster.nodes[0]!, workingTree);

  for (const workload of workloads) {
    await workload.finish();
    expect(workload.seen.retriedElsewhere).toBeGreaterThan(0);
  }
  expect(workloads[1]!.seen.unknownInSharedRequest).toBeGreaterThan(0);
}, 600_000);

test.each([
  ['coordinates', 'n1'],
  ['is another member', 'n3'],
])('a bootstrap in which a released node %s stays at level 1', async (_role, old) => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-mixed-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const ports = await freePorts(6);
  const members = ['n1', 'n2', 'n3'].map((nodeId, index) => ({ nodeId, http: ports[index]!, peer: ports[index + 3]! }));
  const nodes = members.map(({ nodeId, http, peer }) => ({
    nodeId,
    http: `http://127.0.0.1:${http}`,
    peer: `127.0.0.1:${peer}`,
  }));
  const launched = await Promise.all(
    members.map(({ nodeId, http, peer }) =>
      launch(nodeId === old ? release : workingTree, directory, {
        nodeId,
        http: { host: '127.0.0.1', port: http },
        peer: { host: '127.0.0.1', port: peer },
        bootstrap: { partitions: 2, replicationFactor: 3, nodes },
      }),
    ),
  );
  for (const { node } of launched) onTestFinished(() => node.kill());
  await Promise.all(launched.map(({ ready }) => ready));
  const status = async () => (await fetch(`${nodes[1]!.http}/v1/cluster/upgrade`)).json();
  await expect.poll(status).toMatchObject({
    state: 'pending',
    nodes: members.map(({ nodeId }) => ({
      supportedLevel: nodeId === old ? 1 : supportedLevel,
      promisedLevel: 1,
      activeLevel: 1,
    })),
  });

  // A mirror needs one current node, which can list the partitions that the released node leads.
  const store = connect(nodes.find(({ nodeId }) => nodeId === old)!.http, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  for (const key of keys) await store.set(key, key, { contentType: 'text/plain' });
  const mirror = await store.mirror('');
  expect([...mirror.values()]).toMatchObject(keys.map((key) => ({ key, contentType: 'text/plain' })));
});

test('the release refuses a directory with its log in LevelDB, and changes nothing', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 1, settings: { storage: { logStore: 'leveldb' } } });
  onTestFinished(() => cluster.close());
  const stopped = cluster.nodes[0]!;
  await stopped.kill();
  const before = [readdirSync(cluster.dataRoot), readFiles(stopped.dataDir)];
  const original = readFileSync(`${stopped.dataDir}.json`, 'utf8');
  // The release rejects a setting that it does not know before it looks at the directory.
  const { node, ready } = await launch(release, cluster.dataRoot, { ...JSON.parse(original), storage: undefined });
  onTestFinished(() => node.kill());
  await expect(ready).rejects.toThrow(/has format 5, and this program reads formats 2 to 4/);
  expect([readdirSync(cluster.dataRoot), readFiles(stopped.dataDir)]).toEqual(before);
});
