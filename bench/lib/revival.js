/** Measures how long a killed node takes to serve after its restart. */
import http from 'node:http';
import { partitionsWithLeaders, waitCaughtUp } from './partitions.js';
import { waitAtRest } from './processes.js';
import { sleep } from './report.js';
import { attempt } from './requests.js';

/** Polling more often would take CPU time from the starting node. */
const pollMs = 20;
const readTimeoutMs = 60_000;

/**
 * Sends SIGKILL to `victim` once all nodes are idle, and restarts it when every partition has a leader again. Resolves
 * to the times from process start to its `ready` line, to its first successful linearizable read, to a read of each of
 * `keys`, and until it has caught up.
 */
export async function killAndRevive({ cluster, victim, keys, restTimeoutMs }) {
  const agent = new http.Agent({ keepAlive: true });
  try {
    for (const node of cluster.nodes) await waitCaughtUp(cluster, node);
    await waitAtRest(
      cluster.nodes.map(({ pid }) => pid),
      restTimeoutMs,
    );
    await victim.kill();
    await partitionsWithLeaders(cluster);
    const startedAt = performance.now();
    const reads = readEach(agent, victim.url, keys);
    reads.catch(() => undefined); // Awaited below, but the restart may fail first.
    await victim.restart();
    const readyMs = performance.now() - startedAt;
    const answeredAt = await reads;
    const caughtUpMs = (await waitCaughtUp(cluster, victim)) - startedAt;
    return {
      node: victim.nodeId,
      readyMs,
      firstReadMs: Math.min(...answeredAt) - startedAt,
      everyPartitionMs: Math.max(...answeredAt) - startedAt,
      caughtUpMs,
    };
  } finally {
    agent.destroy();
  }
}

/** Resolves to when each key was first read. Polls only one key until the port is open, to save CPU time. */
async function readEach(agent, url, keys) {
  const urls = keys.map((key) => `${url}/v1/kv/${key}?route=forward`);
  const until = performance.now() + readTimeoutMs;
  while (performance.now() < until && (await attempt(agent, 'GET', urls[0])).type === 'refused') await sleep(pollMs);
  return Promise.all(urls.map((target) => firstRead(agent, target)));
}

/** Resolves to when a read of `url` first returned 200. */
async function firstRead(agent, url) {
  const until = performance.now() + readTimeoutMs;
  let last = 'no response';
  while (performance.now() < until) {
    const result = await attempt(agent, 'GET', url);
    if (result.type === 'answered' && result.status === 200) return performance.now();
    last = result.type === 'answered' ? `${result.status} ${result.body}` : result.error.message;
    await sleep(pollMs);
  }
  throw new Error(`${url} was not read within ${readTimeoutMs} ms; last: ${last}`);
}
