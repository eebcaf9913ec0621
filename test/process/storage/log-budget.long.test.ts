/** The log that a node retains is bounded over all partitions, also when these are idle. */
import fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster, type TestNode } from '../../start-cluster.ts';

const [KiB, MiB] = [1024, 1024 * 1024];

test('256 partitions retain no more log than 64 may', async () => {
  const settings = {
    raft: { logKeepBytes: 64 * KiB },
    storage: { logSegmentBytes: 256 * KiB, logUnusedBytesMax: MiB },
  };
  const cluster = await startCluster({ nodes: 1, partitions: 256, settings });
  onTestFinished(() => cluster.close());
  const body = 'x'.repeat(8 * KiB);
  for (let round = 0; round < 64; round += 1) {
    const puts = Array.from({ length: 32 }, (_, at) => cluster.request('PUT', `/v1/kv/${round}-${at}`, { body }));
    for (const { status } of await Promise.all(puts)) expect(status).toBe(201);
  }
  const node = cluster.nodes[0] as TestNode;
  const log = join(node.dataDir, 'log');
  const sizeOf = (name: string): number => fs.statSync(join(log, name), { throwIfNoEntry: false })?.size ?? 0;
  const logBytes = async (): Promise<number> => {
    // Segments are released by later writes, here to one partition.
    await cluster.request('PUT', '/v1/kv/busy', { body: body.repeat(4) });
    return fs.readdirSync(log).reduce((sum, name) => sum + sizeOf(name), 0);
  };
  // Of the 16 MiB written, 4 are retained. The files may hold as much garbage again, and a few spare segments.
  await expect.poll(logBytes).toBeLessThan(11 * MiB);
  await node.restart();
  expect((await cluster.request('GET', '/v1/kv/0-0')).text()).toBe(body);
});
