/** Writes with the application's idempotency keys, beside the newest release. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { startBalancer } from '../process/support/balancer.ts';
import { writeOnce } from '../process/support/supplied-keys.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

test('a retry gets the first result from clients and nodes of either release, through an upgrade and a rollback', async () => {
  // With one replica per partition, each node keeps leading its own, so a mixed cluster has leaders of both releases.
  const { cluster, client, urls } = await startReleased(release, 3, { nodes: 3, replicationFactor: 1 });
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const replace = replacer(cluster, () => Promise.resolve());
  const released = client.connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => released.close());
  const retries: ((store: Store) => Promise<void>)[] = [];

  /** A new client reaches `nodes` through a balancer. Each client retries all writes so far. */
  async function check(name: string, nodes: readonly TestNode[]) {
    const balancer = await startBalancer(() => nodes.map(({ url }) => url));
    const store = connect(balancer.url, { timeoutMs: 60_000, discovery: false });
    onTestFinished(() => store.close());
    retries.push(await writeOnce(released, `${name}/released`, 20));
    // The response to the first shared request is lost.
    balancer.loses = () => balancer.shared.length === 1;
    for (let round = 0; balancer.shared.length < 2; round += 1)
      retries.push(await writeOnce(store, `${name}/${round}`, 40));
    const before = balancer.shared.length;
    for (const retry of retries) await Promise.all([retry(store), retry(released)]);
    expect(new Set(balancer.shared.slice(before))).toEqual(new Set([200]));
  }

  await check('released', cluster.nodes);
  await replace(first, workingTree);
  await check('forwarded', [first]);
  await check('mixed', cluster.nodes);
  for (const member of [second, third]) await replace(member, workingTree);
  await check('upgraded', cluster.nodes);
  await replace(first, release);
  await check('rolled-back', cluster.nodes);
}, 300_000);
