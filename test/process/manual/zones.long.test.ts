/** Follows docs/operations/cluster.md#zones-and-regions. The machine 10.0.0.N of the page is the address 127.0.0.N. */
import { expect, onTestFinished, test } from 'vitest';
import { survivalOf } from '../../../src/topology/survival.ts';
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { freePortBlock } from '../../../src/testing/ports.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';

const page = new ManualPage('docs/operations/cluster.md', { only: ['Zones and regions'] });

test('the cluster in three zones says what it survives, and serves without a leader zone', async () => {
  const deployment = new ManualPage('docs/operations/deployment.md');
  const shell = await PageShell.open();
  onTestFinished(() => shell.close());
  const port = await freePortBlock([0, 100]);
  shell.replace(/=10\.0\.0\.(\d)/g, `=127.0.0.$1:${port}:${port + 100}`);
  shell.replace(/10\.0\.0\.(\d):7001/g, `127.0.0.$1:${port}`);
  await shell.run(page.block('Create a cluster in three zones'));
  const start = deployment.block('Other supervisors');
  const nodes = ['n1', 'n2', 'n3'].map((nodeId) => shell.start(start.replace('n1', nodeId), 'cluster'));
  await shell.run(deployment.block('Other supervisors', 1), 'cluster');
  const [, shown] = /```text\n(.*?)```/s.exec(page.markdown)!;
  await expect
    .poll(() => shell.run(deployment.block('Connect')), { timeout: 120_000, interval: 1000 })
    .toContain(shown);

  nodes[1]!.child.kill('SIGKILL');
  await nodes[1]!.finished;
  await shell.run('flotilla put hello world --timeout 1m');
  expect(await shell.run('flotilla status')).toContain('no node may fail');
  expect(page.unused()).toEqual([]);
}, 240_000);

test('each layout survives what the table says', () => {
  const rows = [...page.markdown.matchAll(/^\| (a, [a-c, ]+) \| (\d) \| (\d) \| (.*?) \|/gm)];
  expect(rows).toHaveLength(5);
  for (const [row, zones, factor, nodesMayFail, zonesMayFail] of rows) {
    const nodes = zones!.split(', ').map((zone, at) => {
      return { nodeId: `n${at}`, http: `http://n${at}:1`, peer: `n${at}:2`, labels: { zone } };
    });
    const map = buildPartitionMap({ partitions: 12, replicationFactor: Number(factor), nodes });
    const votersOf = ({ replicas }: PartitionDescriptor) => ({ voters: replicas.map(({ nodeId }) => nodeId) });
    const survival = survivalOf({ nodes, partitions: map.partitions.map(votersOf), metadata: votersOf(map.metadata) });
    const spare = survival.zones.filter(({ mayFail }) => mayFail).map(({ zone }) => zone);
    expect([survival.nodes, spare], row).toEqual([Number(nodesMayFail), zonesMayFail!.split(/, | or /)]);
  }
});
