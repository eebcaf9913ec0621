/** An idle node does little work and stays small. `simulator/idle.long-simulated.test.ts` counts its messages. */
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster, type TestNode } from '../../start-cluster.ts';

/** Timers cause the turns of an idle event loop, so a slow or busy machine can only lower their number. */
const turnsPerSecondMax = 300;
const residentBytesMax = 150 * 1024 * 1024;

/** Runs in each node, and logs the turns of its event loop once a second. */
const reporter = `
  let before = 0;
  setInterval(() => {
    const { loopCount } = performance.nodeTiming.uvMetricsInfo;
    console.error('event loop turns: ' + (loopCount - before));
    before = loopCount;
  }, 1000).unref();`;

test('the event loop of an idle node sleeps, and the node uses under 150 MB', async () => {
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(reporter)}`;
  const cluster = await startCluster({ nodes: 3, partitions: 12, environment: () => ({ NODE_OPTIONS }) });
  onTestFinished(() => cluster.close());
  await Promise.all(cluster.nodes.map(expectToSettle));
  for (const node of cluster.nodes) expect(residentBytes(node)).toBeLessThan(residentBytesMax);
  expect((await cluster.request('PUT', '/v1/kv/still-here?route=forward', { body: 'yes' })).status).toBe(201);
});

/** Waits for four quiet seconds in a row. */
async function expectToSettle(node: TestNode): Promise<void> {
  const seconds = 4;
  const reportsAtStart = turnsOf(node).length;
  await expect.poll(() => turnsOf(node).length).toBeGreaterThan(reportsAtStart + seconds);
  await expect.poll(() => Math.max(...turnsOf(node).slice(-seconds))).toBeLessThan(turnsPerSecondMax);
}

function turnsOf(node: TestNode): number[] {
  return Array.from(node.stderr().matchAll(/event loop turns: (\d+)/g), ([, turns]) => Number(turns));
}

function residentBytes({ pid }: TestNode): number {
  const kilobytes = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${String(pid)}/status`, 'utf8'))?.[1];
  return Number(kilobytes) * 1024;
}
