/** A script that takes its own backups, and asks the nodes to hold their logs for an increment. */
import { load } from './builds.js';

/**
 * Runs it against a node of a build, and returns a function that reads that node's metrics.
 * @param {string} build
 * @param {(close: () => Promise<void>) => void} onFinished
 * @returns {Promise<(metric: string) => Promise<number>>} A metric that the build lacks is 0.
 */
export async function takeHeldBackup(build, onFinished) {
  const { startCluster } = await load(build, 'testing/cluster.js');
  const cluster = await startCluster({ nodes: 1, partitions: 1, timeoutMs: 120_000 });
  onFinished(() => cluster.close());
  const [{ url }] = cluster.nodes;
  const response = await fetch(`${url}/v1/backup?hold=60s`, { headers: { 'Flotilla-Timeout-Ms': '60000' } });
  if (!response.ok) throw new Error(await response.text());
  await response.arrayBuffer();
  return async (metric) => {
    const text = await (await fetch(`${url}/metrics`)).text();
    return Number(new RegExp(`^${metric}(?:{.*})? (.*)$`, 'm').exec(text)?.[1] ?? 0);
  };
}
