/** How long a node that is killed and started again takes to serve. */
import http from 'node:http';
import { partitionsWithLeaders, waitCaughtUp } from './partitions.js';
import { waitAtRest } from './processes.js';
import { sleep } from './report.js';
import { attempt } from './requests.js';

/** Each look takes processor time from what is looked at. */
const pollMs = 20;
const readTimeoutMs = 60_000;

/**
 * Kills `victim` by SIGKILL once all nodes are at rest, and starts it again when others lead in its place. Resolves to the times from the start of the process
 * to its `ready` line, to the first 200 for a linearizable read through it, until it has answered one for each of `keys`, and until it has caught up.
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
    reads.catch(() => undefined); // Heard below; the start of the node may fail first.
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

/** Resolves to when each key was first read. Until somebody listens one of them is asked for, as refusals cost time, too. */
async function readEach(agent, url, keys) {
  const urls = keys.map((key) => `${url}/v1/kv/${key}?route=forward`);
  const until = performance.now() + readTimeoutMs;
  while (performance.now() < until && (await attempt(agent, 'GET', urls[0])).type === 'refused') await sleep(pollMs);
  return Promise.all(urls.map((target) => firstRead(agent, target)));
}

/** Resolves to when a read of `url` was first answered with 200. */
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
