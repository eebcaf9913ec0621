/** Nodes of the newest release and of the working tree form one cluster. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { supportedLevel } from '../../src/core/feature-levels.ts';
import { connect } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { ClientWorkload } from '../process/support/client-workload.ts';
import { launch, workingTree } from './support/builds.js';
import { replacer, splitAt, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

test('concurrent calls of both clients are linearizable through an upgrade, and the splits that each version leads', async () => {
  const { cluster, client, urls } = await startReleased(release);
  // Each client also retries the other's writes with their idempotency keys.
  const workloads = [
    new ClientWorkload({ callers: 24, prefix: 'old/', store: client.connect(urls), otherStore: connect(urls) }),
    new ClientWorkload({ callers: 24, prefix: 'new/', store: connect(urls), otherStore: client.connect(urls) }),
  ];
  for (const workload of workloads) onTestFinished(() => workload.stop());
  const keepWriting = () => Promise.all(workloads.map((workload) => workload.progress(300)));
  const replace = replacer(cluster, keepWriting);

  await keepWriting();
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  for (const member of [first, second]) await replace(member, workingTree);
  // Each version leads one split, and follows in the other.
  await using store = connect(urls, { timeoutMs: 30_000 });
  await splitAt(store, 1, first);
  await splitAt(store, 2, third);
  await replace(third, workingTree);
  for (const workload of workloads) {
    await workload.finish();
    expect(workload.seen.retriedElsewhere).toBeGreaterThan(0);
  }
}, 600_000);

test.each([
  ['coordinates', 'n1'],
  ['is another member', 'n3'],
])('a bootstrap in which a released node %s gives a cluster that serves', async (_role, old) => {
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

  const store = connect(nodes.find(({ nodeId }) => nodeId === old)!.http, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  await expect
    .poll(() => store.cluster.upgradeStatus())
    .toMatchObject({ nodes: members.map(() => ({ activeLevel: supportedLevel })) });
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  for (const key of keys) await store.set(key, key, { contentType: 'text/plain' });
  const mirror = await store.mirror('');
  expect([...mirror.values()]).toMatchObject(keys.map((key) => ({ key, contentType: 'text/plain' })));
});
