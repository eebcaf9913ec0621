/** Writes with the application's idempotency keys, and the last release that rejects `idempotencyKeys`. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { clientLimits } from '../../src/client/limits.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { startBalancer } from '../process/support/balancer.ts';
import { writeOnce } from '../process/support/supplied-keys.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease('b23f8b3b');

test('a retry gets the first result from clients and nodes of either release, through an upgrade and a rollback', async () => {
  // With one replica per partition, each node keeps leading its own, so a mixed cluster has leaders of both releases.
  const { cluster, client, urls } = await startReleased(release, 3, { nodes: 3, replicationFactor: 1 });
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const replace = replacer(cluster, () => Promise.resolve());
  const released = client.connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => released.close());
  const retries: ((store: Store) => Promise<void>)[] = [];

  /** A new client reaches `nodes` through a balancer. Each client retries all writes so far. */
  async function check(name: string, nodes: readonly TestNode[], expected: 'shares' | 'falls back') {
    const balancer = await startBalancer(() => nodes.map(({ url }) => url));
    const store = connect(balancer.url, { timeoutMs: 60_000, discovery: false });
    onTestFinished(() => store.close());
    retries.push(await writeOnce(released, `${name}/released`, 20));
    // A released node's rejection may be lost too.
    balancer.loses = () => balancer.shared.length === 1;
    const isSettled = () => (expected === 'shares' ? balancer.shared.length > 1 : balancer.shared.includes(400, 1));
    for (let round = 0; !isSettled(); round += 1) retries.push(await writeOnce(store, `${name}/${round}`, 40));
    const before = balancer.shared.length;
    const startedAtMs = performance.now();
    for (const retry of retries) await Promise.all([retry(store), retry(released)]);
    const statuses = balancer.shared.slice(before);
    if (expected === 'shares') expect(new Set(statuses)).toEqual(new Set([200]));
    // On a slow machine, the client may rightly have asked again.
    else if (performance.now() - startedAtMs < clientLimits.suppliedKeysUnsupportedMs / 2) expect(statuses).toEqual([]);
  }

  await check('released', cluster.nodes, 'falls back');
  await replace(first, workingTree);
  await check('forwarded', [first], 'shares');
  await check('mixed', cluster.nodes, 'falls back');
  for (const member of [second, third]) await replace(member, workingTree);
  await check('upgraded', cluster.nodes, 'shares');
  await replace(first, release);
  await check('rolled-back', cluster.nodes, 'falls back');
}, 300_000);
