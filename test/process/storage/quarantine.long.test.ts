/** Automatic repair never replaces a cluster's data with less, and `flotilla unquarantine` brings back what is intact. */
import fs from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { isOwn } from '../../../src/storage/directory/layout.ts';
import { quarantinedDirectories } from '../../../src/storage/directory/quarantine-directory.ts';
import { startCluster, type ClusterOptions, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';
import { freeze } from '../support/freeze.ts';

let cluster: TestCluster;

const onePartition = { partitions: 1, settings: { placement: { idleStepMs: 100 } } };

// The tests of each group share a cluster, which only the last one leaves unusable.
describe('the directories of all nodes', () => {
  beforeAll(async () => {
    cluster = await startCluster({ ...onePartition, failover: true });
  });
  beforeEach(writeKey);
  afterAll(() => cluster.close());

  test('a cluster that is moved to another disk opens without a rebuild, however its nodes stopped', async () => {
    const [n1, n2, n3] = cluster.nodes as Three;
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      await n3.kill();
      await stop([n1, n2], signal);
      for (const node of cluster.nodes) backUp(node)();
      await start([n1, n2]);
      await start([n3]);
      await allHold('first');
    }
    expect(cluster.nodes.flatMap(({ dataDir }) => quarantinedDirectories(dataDir))).toEqual([]);
  });

  test('nodes that all lost state/CURRENT wait across restarts until they are unquarantined', async () => {
    const nodes = cluster.nodes as Three;
    await stop(nodes, 'SIGTERM');
    for (const { dataDir } of nodes) {
      expect(fs.readdirSync(dataDir).filter((name) => !isOwn(name))).toEqual([]);
      fs.rmSync(path.join(dataDir, 'state', 'CURRENT'));
    }
    launch(nodes);
    for (const node of nodes) await expect.poll(() => quarantinedDirectories(node.dataDir)).toHaveLength(1);
    await stop(nodes);
    launch(nodes);
    for (const node of nodes) {
      const command = `flotilla unquarantine --data ${node.dataDir}`;
      await waitsWith(node, command);
      expect(node.stderr()).toContain(command);
    }
    expect((await cluster.request('GET', '/livez')).status).toBe(200);
    const refusal = await cluster.request('PUT', '/v1/kv/key', { body: 'other' });
    expect(refusal.json()).toMatchObject({ status: 503, outcome: 'not_applied', retryable: true });
    const headers = { Accept: 'text/event-stream', 'Last-Event-ID': 'cursor' };
    const reconnect = await cluster.request('GET', '/v1/watch', { headers });
    expect.soft(`${reconnect.status} ${reconnect.text()}`).toMatch(/^200 retry: \d+\nid: cursor\nevent: end\n/);
    const store = connect(nodes[0].url);
    await expect(store.set('key', 'other').finally(() => store.close())).rejects.toMatchObject({
      outcome: 'not_applied',
      message: expect.stringContaining('waiting to rejoin') as string,
    });
    expect((await run(['unquarantine', '--data', nodes[0].dataDir])).stderr).toContain('Stop the node first');

    // A majority is enough: it rebuilds the third node, which keeps waiting meanwhile.
    const majority = nodes.slice(0, 2);
    await stop(majority);
    for (const node of majority) await unquarantine(node);
    await start(majority);
    await allHold('first');

    // The third node has rejoined, so its quarantined directory is stale, even if its new one is lost.
    await nodes[2].kill();
    fs.rmSync(nodes[2].dataDir, { recursive: true });
    expect((await run(['unquarantine', '--data', nodes[2].dataDir])).stderr).toContain('may be a stale copy');
  });
});

describe('a stale copy of one directory', () => {
  beforeAll(async () => {
    cluster = await startCluster({ ...onePartition, failover: true });
  });
  beforeEach(writeKey);
  afterAll(() => cluster.close());

  test('a copy of a running node forms no majority with a lagging node, even one that once moved to another disk', async () => {
    const [n1, n2, n3] = cluster.nodes as Three;
    await n3.kill('SIGTERM');
    backUp(n3)();
    await start([n3]);
    await expect.poll(() => get(n3, '/metrics')).toContain('flotilla_peer_connected{peer="n2"} 1');
    await loseWriteOnN2();
    launch([n2, n3]);
    await waitsWith(n2, 'waiting for n1:');
    await n2.kill();
    launch([n2]);
    await waitsWith(n2, 'waiting for n1:');
    await start([n1]);
    await allHold('second');
    await isQuarantinedAndRebuilt(n2);
  });

  test('failed starts do not make a stale copy look current', async () => {
    const [, , n3] = cluster.nodes as Three;
    await n3.kill('SIGTERM');
    const restore = backUp(n3);
    await start([n3]);
    await n3.kill();
    restore();
    // Opening the directory counts as a start, as it does when a port turns out to be in use.
    await run(['recover', '--data', n3.dataDir, '--lost', 'n1']);
    await start([n3]);
    await isQuarantinedAndRebuilt(n3);
  });

  test('a node whose committed log contradicts the leader is quarantined with its data and rebuilt', async () => {
    const [n1, n2, n3] = cluster.nodes as Three;
    const lostTerm = await loseWriteOnN2();
    // Like a block-level snapshot, this copy cannot be told from the original.
    fs.rmSync(path.join(n2.dataDir, 'anchor'), { force: true });
    // Elections raise the term above any that n1 has seen.
    do await start([n2, n3]);
    while ((await term()) <= lostTerm + 1);
    for (let count = 0; count < 10; count += 1) await put('filler', 'value');
    launch([n1]);
    await allHold('first');
    expect(n1.stderr()).toContain("differs from the leader's");
    await isQuarantinedAndRebuilt(n1);
  });

  test('a copy of a stopped node is neither served nor deleted, and no acknowledged write is lost', async () => {
    const [n1, n2, n3] = cluster.nodes as Three;
    await n2.kill('SIGTERM');
    const restore = backUp(n2);
    await start([n2]);
    await n3.kill();
    await put('key', 'second');
    await n2.kill();
    await start([n3]);
    restore();
    const logged = n2.stderr().length;
    await start([n2]);
    await allHold('second');
    await expect
      .poll(() => n2.stderr().slice(logged))
      .toMatch(/quarantined the stale data directory[^]*rebuild complete/);

    const directories = quarantinedDirectories(n2.dataDir);
    expect(directories).toEqual([expect.stringContaining(`${n2.dataDir}.old-`)]);
    const stale = directories[0]!;
    expect(n2.stderr()).toContain(stale);
    expect(fs.existsSync(path.join(stale, 'state', 'CURRENT'))).toBe(true);
    expect(rejoinsIn(n2.dataDir)).toBeGreaterThan(rejoinsIn(stale));

    // The rebuilt node counts towards quorums again.
    await n1.kill();
    await expect.poll(() => get(n2, '/v1/kv/key?route=forward')).toBe('200 second');
    await put('key', 'third');
  });
});

test('members that all lost everything but their identity do not start empty', async () => {
  const nodes = await startWithKey();
  await stop(nodes);
  for (const { dataDir } of nodes) {
    for (const name of ['log', 'state', 'HIGHWATER']) fs.rmSync(path.join(dataDir, name), { recursive: true });
  }
  launch(nodes);
  for (const node of nodes) await waitsWith(node, 'will not bootstrap');
});

test('a cluster is restored after an empty one was bootstrapped in its place', async () => {
  const nodes = await startWithKey();
  const [n1, ...others] = nodes;
  await stop(nodes);
  for (const { dataDir } of nodes) fs.renameSync(dataDir, `${dataDir}.hidden`);
  await start(nodes);
  await stop(nodes);
  for (const { dataDir } of nodes) fs.renameSync(`${dataDir}.hidden`, `${dataDir}.damaged-2026-12-01T18-00-00.000Z`);
  await start(nodes);
  expect(n1.stderr()).toContain(`flotilla unquarantine --data ${n1.dataDir} --replace`);

  // The empty cluster has seen later starts of its own n1. They say nothing about the restored one.
  await n1.kill();
  await unquarantine(n1, '--replace');
  launch([n1]);
  await waitsWith(n1, 'leader');
  await stop(others);
  for (const node of others) await unquarantine(node, '--replace');
  await start(others);
  await allHold('first');
  expect(n1.stderr()).not.toContain('quarantined the stale');
});

test('a node that is unquarantined after the cluster began to replace it still rejoins', async () => {
  // Removing its replicas one at a time keeps the node from rejoining before it is stopped.
  const placement = { idleStepMs: 100, stepMs: 200, movesMax: 1 };
  const [n1, , n3] = await startWithKey({ partitions: 4, settings: { placement } });
  await n3.kill();
  fs.rmSync(path.join(n3.dataDir, 'state', 'CURRENT'));
  launch([n3]);
  await expect.poll(() => get(n1, '/v1/cluster')).toContain('"joining"');
  await n3.kill();
  await unquarantine(n3);
  launch([n3]);
  await expect.poll(() => n3.stderr()).toContain('rebuild complete');
  await allHold('first');
});

type Three = readonly [TestNode, TestNode, TestNode];

async function startWithKey(options: ClusterOptions = onePartition): Promise<Three> {
  cluster = await startCluster({ ...options, failover: true });
  onTestFinished(() => cluster.close());
  await writeKey();
  return cluster.nodes as Three;
}

async function writeKey(): Promise<void> {
  await put('key', 'first');
  await allHold('first');
}

/** Also deletes the quarantined directory, so that it cannot affect the next test. */
async function isQuarantinedAndRebuilt(node: TestNode): Promise<void> {
  const directories = quarantinedDirectories(node.dataDir);
  expect(directories).toHaveLength(1);
  await expect.poll(() => node.stderr()).toContain('rebuild complete');
  fs.rmSync(directories[0]!, { recursive: true });
}

/** Leaves all nodes stopped, and an acknowledged write on n1 alone. Returns the term of that write. */
async function loseWriteOnN2(): Promise<number> {
  const [n1, n2, n3] = cluster.nodes as Three;
  await freeze(n2);
  const restore = backUp(n2);
  n2.resume();
  await n3.kill();
  await put('key', 'second');
  await expect.poll(() => get(n1, '/v1/kv/key?consistency=stale')).toBe('200 second');
  const lostTerm = await term();
  await n2.kill();
  await n1.kill('SIGTERM');
  restore();
  return lostTerm;
}

/** Returns a function that replaces the data directory with the copy. */
function backUp({ dataDir }: TestNode): () => void {
  fs.cpSync(dataDir, `${dataDir}.copy`, { recursive: true, preserveTimestamps: true });
  return () => {
    fs.rmSync(dataDir, { recursive: true });
    fs.renameSync(`${dataDir}.copy`, dataDir);
  };
}

/** Each rejoin raises the incarnation to a higher multiple of 2 ** 20. */
function rejoinsIn(directory: string): number {
  const text = fs.readFileSync(path.join(directory, 'identity.json'), 'utf8');
  return Math.floor((JSON.parse(text) as { content: { incarnation: number } }).content.incarnation / 2 ** 20);
}

async function term(): Promise<number> {
  await cluster.waitReady();
  return ((await cluster.request('GET', '/v1/cluster/partitions/1')).json() as { term: number }).term;
}

async function start(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.restart()));
}

/** Starts nodes that may never become ready. */
function launch(nodes: readonly TestNode[]): void {
  start(nodes).catch(() => undefined);
}

async function stop(nodes: readonly TestNode[], signal?: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill(signal)));
}

async function unquarantine({ dataDir }: TestNode, ...flags: string[]): Promise<void> {
  expect(await run(['unquarantine', '--data', dataDir, ...flags])).toMatchObject({ code: 0, stderr: '' });
}

function get(node: TestNode, route: string): Promise<string> {
  return cluster.request('GET', route, { node }).then((response) => `${response.status} ${response.text()}`, String);
}

async function put(key: string, body: string): Promise<void> {
  const status = async () => (await cluster.request('PUT', `/v1/kv/${key}?route=forward`, { body })).status;
  await expect.poll(status).toBeLessThan(300);
}

async function waitsWith(node: TestNode, reason: string): Promise<void> {
  await expect.poll(() => get(node, '/readyz')).toContain(reason);
  expect(await get(node, '/readyz')).toMatch(/^503 /);
}

async function allHold(value: string): Promise<void> {
  for (const node of cluster.nodes) {
    await expect.poll(() => get(node, '/readyz')).toMatch(/^200 /);
    await expect.poll(() => get(node, '/v1/kv/key?consistency=stale')).toBe(`200 ${value}`);
  }
}
