/** LevelDB's compactions have a lower priority than requests, and are staggered across nodes. */
import fs from 'node:fs';
import { expect, test, vi } from 'vitest';
import { startCluster, type TestNode } from '../../start-cluster.ts';

/** The niceness of each thread of the node's process (proc(5), field 19). */
function nicenesses({ pid }: TestNode): number[] {
  const threads = `/proc/${pid}/task`;
  return fs.readdirSync(threads).map((thread) => {
    const stat = fs.readFileSync(`${threads}/${thread}/stat`, 'utf8');
    return Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[16]);
  });
}

test.runIf(process.platform === 'linux')(
  'one thread of a node has a lower priority after the first compaction',
  async () => {
    const settings = { storage: { writeBufferBytes: 1024 * 1024, mergeNiceness: 7 } };
    const cluster = await startCluster({ nodes: 1, partitions: 1, settings });
    try {
      const node = cluster.nodes[0] as TestNode;
      const own = Math.min(...nicenesses(node));
      expect(nicenesses(node).every((niceness) => niceness === own)).toBe(true);
      // LevelDB flushes a full memtable when the next batch arrives.
      const oneMerges = async (): Promise<void> => {
        const { status } = await cluster.request('PUT', '/v1/kv/key', { node, body: Buffer.alloc(700_000, 1) });
        expect([200, 201]).toContain(status);
        expect(nicenesses(node).filter((niceness) => niceness !== own)).toEqual([own + 7]);
      };
      await vi.waitFor(oneMerges, { timeout: 60_000, interval: 200 });
    } finally {
      await cluster.close();
    }
  },
);

test('when nodes compact at the same time, the last one starts a compaction early', async () => {
  // About 40 puts per compaction, and three per state batch.
  const cluster = await startCluster({
    nodes: 3,
    partitions: 1,
    settings: { storage: { writeBufferBytes: 1024 * 1024 } },
  });
  try {
    const last = cluster.nodes[2] as TestNode;
    let count = 0;
    const puts = async (): Promise<void> => {
      count += 1;
      const { status } = await cluster.request('PUT', `/v1/kv/${count}?route=forward`, {
        body: Buffer.alloc(100_000, 1),
      });
      expect([200, 201]).toContain(status);
      // A follower that lags behind on a busy machine would not be in step.
      for (const node of cluster.nodes) {
        const read = () => cluster.request('HEAD', `/v1/kv/${count}?consistency=stale`, { node });
        await expect.poll(read, { interval: 5 }).toMatchObject({ status: 200 });
      }
      expect(last.stderr()).toContain('scheduling the next compaction early');
    };
    await vi.waitFor(puts, { timeout: 60_000, interval: 30 });
  } finally {
    await cluster.close();
  }
});
