/** The hello of 0.8 is that of 0.9. A node of 0.8 cannot run beside the working tree, and one of 0.9 can. */
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { connect } from '../../src/client/connect.ts';
import type { TestCluster, TestNode } from '../../src/testing/cluster.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { run } from '../cli/program.ts';
import { buildOnce, cachedBuild, launch, unsupportedRelease, workingTree } from './support/builds.js';
import { corruption } from './support/recorded-cluster.ts';
import { startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();
const remedy =
  /n\d runs a version before 0\.9.* upgrade every node to 0\.9 first, or stop all nodes and start them on the new/;

async function start({ dataRoot }: TestCluster, build: string, config: object) {
  const started = await launch(build, dataRoot, config);
  onTestFinished(() => started.node.kill());
  started.ready.catch(() => undefined);
  return started;
}

const configOf = ({ dataDir }: TestNode) => JSON.parse(readFileSync(`${dataDir}.json`, 'utf8')) as object;

async function newListeners() {
  const [http, peer] = (await freePorts(2)).map((port) => ({ host: '127.0.0.1', port }));
  return { http, peer };
}

test(
  '0.8 is refused in a rolling upgrade and in joins, and a restart loses nothing',
  { timeout: 600_000 },
  async () => {
    await buildOnce(unsupportedRelease);
    const oldBuild = cachedBuild(unsupportedRelease);
    const { cluster, client, urls } = await startReleased(oldBuild, 1);
    const [first, ...others] = cluster.nodes as [TestNode, TestNode, TestNode];
    const upgrade = (node: TestNode) => start(cluster, workingTree, configOf(node));
    await using oldStore = client.connect(urls.slice(1), { timeoutMs: 60_000 });
    await oldStore.set('before', '1');

    expect((await run(['node', 'prepare-stop', 'n1', '--server', first.url])).stderr).toMatch(remedy);
    const doctor = async () => (await run(['doctor', '--server', first.url])).stdout.replaceAll(/\s+/g, ' ');
    expect(await doctor()).toMatch(/cannot run beside one before 0\.9.* Upgrade every node to 0\.9 first/);

    const newcomer = await start(cluster, workingTree, { nodeId: 'n5', ...(await newListeners()), join: urls });
    await expect.poll(() => newcomer.node.stderr()).toMatch(remedy);
    await newcomer.node.kill();
    expect(newcomer.node.stderr()).not.toContain('added to the cluster');

    await first.kill('SIGTERM');
    const earlierLog = first.stderr();
    const alone = await upgrade(first);
    await expect.poll(() => alone.node.stderr()).toMatch(remedy);
    for (const other of others) await expect.poll(() => other.stderr()).toMatch(remedy);
    const readiness = async () => (await (await fetch(`${first.url}/readyz`)).json()) as { reasons: string[] };
    await expect.poll(async () => (await readiness()).reasons[0]).toMatch(remedy);
    await using store = connect(first.url, { timeoutMs: 60_000 });
    await expect(store.cluster.prepareStop('n1', { dryRun: true })).rejects.toThrow(remedy);
    expect(await doctor()).toMatch(remedy);
    expect(await doctor()).toMatch(
      /n1 is running, but refuses its peers.* restart any upgraded node on its old version/,
    );
    await oldStore.set('meanwhile', '2');
    expect(alone.node.stderr().slice(earlierLog.length)).not.toContain('peer connected');

    await Promise.all(others.map((node) => node.kill('SIGTERM')));
    const upgraded = [alone, ...(await Promise.all(others.map(upgrade)))];
    await Promise.all(upgraded.map(({ ready }) => ready));
    expect((await store.getMany(['before', 'meanwhile'])).map((entry) => entry?.text())).toEqual(['1', '2']);
    await expect.poll(() => store.cluster.prepareStop('n1', { dryRun: true })).toMatchObject({ mayStop: true });

    const joining = await start(cluster, oldBuild, { nodeId: 'n4', ...(await newListeners()), join: urls });
    await expect
      .poll(() => joining.node.stderr())
      .toContain('n4 runs a version before 0.9: upgrade it, and let it join again');
    // The old cluster may have registered n5, which it could not approve.
    const members = (await store.cluster.stats()).filter(({ id }) => id !== 'n5');
    expect(members).toMatchObject(Array(3).fill({ version: version() }));
    for (const { node } of upgraded) expect(node.stderr()).not.toMatch(corruption);
  },
);

test.each([
  ['the working tree joins 0.9', release, workingTree],
  ['0.9 joins the working tree', workingTree, release],
])('%s, and returns at another address', { timeout: 600_000 }, async (_, members, joiner) => {
  const { cluster, urls } = await startReleased(members, 1);
  await using store = connect(urls, { timeoutMs: 60_000 });
  await store.set('key', 'value');
  for (const stage of ['joined', 'moved']) {
    const listeners = await newListeners();
    const { node, ready } = await start(cluster, joiner, { nodeId: 'n4', ...listeners, join: urls });
    await ready;
    const url = `http://127.0.0.1:${listeners.http?.port}`;
    const n4 = async () => (await store.cluster.stats()).find(({ id }) => id === 'n4');
    await expect.poll(n4, { message: stage }).toMatchObject({ reachable: true });
    await expect.poll(async () => (await fetch(`${url}/v1/kv/key`)).text(), { message: stage }).toBe('value');
    await node.kill('SIGTERM');
    expect(node.stderr()).not.toMatch(remedy);
  }
});
