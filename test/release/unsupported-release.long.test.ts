/** A node of 0.7 cannot run beside the working tree, so its cluster is stopped and started. */
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { connect } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { run } from '../cli/program.ts';
import { buildOnce, cachedBuild, launch, unsupportedRelease, workingTree } from './support/builds.js';
import { corruption } from './support/recorded-cluster.ts';
import { startReleased } from './support/upgrade.ts';

const remedy =
  /n\d runs a version before 0\.8.* upgrade every node to 0\.8 first, or stop all nodes and start them on the new/;

test('a rolling upgrade and a join are refused, and a restart loses nothing', { timeout: 600_000 }, async () => {
  await buildOnce(unsupportedRelease);
  const oldBuild = cachedBuild(unsupportedRelease);
  const { cluster, client, urls } = await startReleased(oldBuild, 1);
  const [first, ...others] = cluster.nodes as [TestNode, TestNode, TestNode];
  const start = async (build: string, config: object) => {
    const started = await launch(build, cluster.dataRoot, config);
    onTestFinished(() => started.node.kill());
    started.ready.catch(() => undefined);
    return started;
  };
  const upgrade = ({ dataDir }: TestNode) =>
    start(workingTree, JSON.parse(readFileSync(`${dataDir}.json`, 'utf8')) as object);
  await using oldStore = client.connect(urls.slice(1), { timeoutMs: 60_000 });
  await oldStore.set('before', '1');

  expect((await run(['node', 'prepare-stop', 'n1', '--server', first.url])).stderr).toMatch(remedy);

  await first.kill('SIGTERM');
  const alone = await upgrade(first);
  await expect.poll(() => alone.node.stderr()).toMatch(remedy);
  await expect.poll(() => others[0].stderr()).toMatch(remedy);
  const readiness = async () => (await (await fetch(`${first.url}/readyz`)).json()) as { reasons: string[] };
  await expect.poll(async () => (await readiness()).reasons[0]).toMatch(remedy);
  await using store = connect(first.url, { timeoutMs: 60_000 });
  await expect(store.cluster.prepareStop('n1', { dryRun: true })).rejects.toThrow(remedy);
  await oldStore.set('meanwhile', '2');

  await Promise.all(others.map((node) => node.kill('SIGTERM')));
  const upgraded = [alone, ...(await Promise.all(others.map(upgrade)))];
  await Promise.all(upgraded.map(({ ready }) => ready));
  expect((await store.getMany(['before', 'meanwhile'])).map((entry) => entry?.text())).toEqual(['1', '2']);
  await expect.poll(() => store.cluster.prepareStop('n1', { dryRun: true })).toMatchObject({ mayStop: true });

  const [http, peer] = (await freePorts(2)).map((port) => ({ host: '127.0.0.1', port }));
  const joining = await start(oldBuild, { nodeId: 'n4', http, peer, join: urls });
  await expect
    .poll(() => joining.node.stderr())
    .toContain('n4 runs a version before 0.8: upgrade it, and let it join again');
  expect(await store.cluster.stats()).toMatchObject(Array(3).fill({ version: version() }));
  for (const { node } of upgraded) expect(node.stderr()).not.toMatch(corruption);
});
