/** Labels from the configuration of real processes reach the cluster's records. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster, startTimeoutMs, type TestNode } from '../../start-cluster.ts';

test('members take new labels at a restart, and a wiped one keeps them', async () => {
  const cluster = await startCluster({ partitions: 2, labels: (nodeId) => ({ host: nodeId, rack: 'r' }) });
  onTestFinished(() => cluster.close());
  const configure = ({ nodeId }: TestNode, labels: object | undefined) => {
    const file = join(cluster.dataRoot, `${nodeId}.json`);
    writeFileSync(file, JSON.stringify({ ...(JSON.parse(readFileSync(file, 'utf8')) as object), labels }));
  };
  const labelsAt = async (node: TestNode) => {
    const response = await cluster.request('GET', '/v1/cluster', { node });
    return (response.json() as { nodes: { labels: object }[] }).nodes.map(({ labels }) => labels);
  };
  const wanted = cluster.nodes.map(({ nodeId }) => ({ host: nodeId, zone: `zone of ${nodeId}` }));
  const [first] = cluster.nodes as [TestNode];

  for (const [at, node] of cluster.nodes.entries()) {
    configure(node, wanted[at]);
    await node.restart();
    if (node === first) await node.restart();
  }
  await expect.poll(() => labelsAt(first), { timeout: startTimeoutMs }).toEqual(wanted);
  await expect.poll(() => first.stderr()).toContain('the new labels of this node are in effect');

  await first.kill();
  rmSync(first.dataDir, { recursive: true });
  configure(first, undefined);
  await first.restart();
  expect(await labelsAt(first)).toEqual(wanted);
}, 300_000);
