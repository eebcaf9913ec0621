/** Nodes that return without their data, on real processes. The steps are those of docs/operations/recovery.md. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { run, type Finished } from '../../cli/program.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const settings = { placement: { idleStepMs: 100 } };
const patience = { timeout: 90_000, interval: 250 };

async function start(options: Parameters<typeof startCluster>[0]): Promise<TestCluster> {
  const cluster = await startCluster({ partitions: 2, settings, failover: true, ...options });
  onTestFinished(() => cluster.close());
  await cluster.request('PUT', '/v1/kv/hello', { body: 'world', redirectsMax: 1 });
  return cluster;
}

function ask({ token, dataRoot }: TestCluster, node: TestNode, ...words: string[]): Promise<Finished> {
  const secure = ['--ca', join(dataRoot, 'ca.pem'), '--token-file', join(dataRoot, 'admin.token')];
  return run([...words, '--server', node.url, ...(token === undefined ? [] : secure)]);
}

async function wipe(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill()));
  for (const node of nodes) rmSync(node.dataDir, { recursive: true });
}

/** Resolves once each node waits to rejoin, and knows the addresses of `members`. */
async function startWaiting(cluster: TestCluster, nodes: readonly TestNode[], members: readonly TestNode[]) {
  for (const node of nodes) node.restart().catch(() => undefined);
  const noData = { members: expect.arrayContaining(members.map(({ url }) => url)) as unknown, quarantined: false };
  for (const node of nodes) {
    await vi.waitFor(async () => {
      expect((await cluster.request('GET', '/readyz', { node })).json()).toMatchObject({ noData });
    }, patience);
  }
}

async function expectCopies(cluster: TestCluster, copies: number): Promise<void> {
  for (const node of cluster.nodes) {
    await vi.waitUntil(async () => {
      const ready = await cluster.request('GET', '/readyz', { node }).catch(() => undefined);
      return ready?.status === 200;
    }, patience);
  }
  await vi.waitFor(async () => {
    const replication = { target: copies, achieved: copies, pending: 0 };
    expect((await cluster.request('GET', '/v1/cluster')).json()).toMatchObject({ replication });
  }, patience);
  for (const node of cluster.nodes) {
    expect((await cluster.request('GET', '/v1/kv/hello', { node, redirectsMax: 1 })).text()).toBe('world');
  }
}

test('two of three: doctor names the cause and the command, which restores three copies', async () => {
  const cluster = await start({});
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode];
  await expectCopies(cluster, 3);
  await vi.waitUntil(
    async () => (await cluster.request('GET', '/v1/kv/hello?consistency=stale')).status === 200,
    patience,
  );
  await wipe([n2, n3]);
  await startWaiting(cluster, [n2, n3], [n1]);
  await vi.waitUntil(async () => (await cluster.leaderOf(1)) === undefined, patience);
  for (const node of [n1, n2]) {
    const { code, stdout } = await ask(cluster, node, 'doctor');
    expect([code, stdout]).toEqual([1, expect.stringContaining('n2, n3 are running but have no data')]);
    expect(stdout).toContain(
      'stop n1, and preview a forced recovery there: flotilla recover --data <dataDir> --lost n2,n3',
    );
    expect(stdout).not.toMatch(/firewall|earlier release|unreachable|cannot connect/);
  }
  const { stdout } = await ask(cluster, n1, 'status');
  expect(stdout).toContain('n2, n3 are running but have no data');
  expect(stdout).not.toMatch(/are unreachable|cannot connect/);

  await n1.kill('SIGTERM');
  expect((await ask(cluster, n3, 'doctor')).stdout).toContain('n2, n3 are running but have no data, and no member');
  const recovery = ['recover', '--data', n1.dataDir, '--lost', 'n2,n3', '--unsafe', '--cluster-name-is', 'dev'];
  expect(await run(recovery)).toMatchObject({ code: 0 });
  await n1.restart();
  await expectCopies(cluster, 3);
});

test('all initial members, with TLS: they do not bootstrap, and rejoin after a recovery of the later ones', async () => {
  const cluster = await start({ secure: true });
  const initial = [...cluster.nodes];
  const later = await Promise.all([cluster.addNode(), cluster.addNode()]);
  expect(await ask(cluster, later[0], 'replicas', '5', '--wait')).toMatchObject({ code: 0 });
  await expectCopies(cluster, 5);
  await wipe(initial);
  await startWaiting(cluster, initial, later);
  expect((await cluster.request('GET', '/v1/kv/hello')).status).toBe(503);
  await vi.waitFor(async () => {
    const { stdout } = await ask(cluster, initial[0]!, 'doctor');
    expect(stdout).toContain(
      'stop n4, n5, and begin a forced recovery on each: flotilla recover --data <dataDir> --lost n1,n2,n3',
    );
  }, patience);

  // They remember the cluster while no member runs.
  await Promise.all(later.map((node) => node.kill('SIGTERM')));
  await Promise.all(initial.map((node) => node.kill()));
  await startWaiting(cluster, initial, later);
  const recover = (node: TestNode, ...words: string[]) =>
    run(['recover', '--data', node.dataDir, '--lost', 'n1,n2,n3', ...words]);
  const plans = later.map(({ dataDir }) => `${dataDir}-plan.json`);
  for (const [at, node] of later.entries())
    expect(await recover(node, '--plan', plans[at]!)).toMatchObject({ code: 0 });
  for (const node of later) {
    expect(await recover(node, '--unsafe', '--cluster-name-is', 'dev', '--plans', ...plans)).toMatchObject({ code: 0 });
  }
  await Promise.all(later.map((node) => node.restart()));
  await expectCopies(cluster, 5);
});

test('a new cluster forms once the old nodes are stopped, and both report it if one returns', async () => {
  const cluster = await start({ nodes: 1 });
  const [n1, n2] = [cluster.nodes[0]!, await cluster.addNode()];
  await wipe([n1]);
  await startWaiting(cluster, [n1], [n2]);
  await n2.kill('SIGTERM');
  await wipe([n1]);
  await n1.restart();
  expect((await cluster.request('PUT', '/v1/kv/hello', { node: n1, body: 'new' })).status).toBe(201);

  n2.restart().catch(() => undefined);
  for (const node of [n1, n2]) {
    await vi.waitUntil(() => node.stderr().includes('two clusters use the same addresses'), patience);
    const { code, stdout } = await ask(cluster, node, 'doctor');
    expect([code, stdout]).toEqual([1, expect.stringMatching(/FAIL +reachability +two clusters use the same/)]);
    expect(stdout).not.toMatch(/firewall|cannot reach it/);
  }
  expect((await cluster.request('GET', '/v1/kv/hello', { node: n1 })).text()).toBe('new');
  expect(n2.state).toBe('running');
});
