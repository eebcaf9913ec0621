/** Observes and changes the membership of a running cluster, and waits for replica moves to finish. */
import { partitionsWithLeaders } from './partitions.js';
import { sleep } from './report.js';

const requestTimeoutMs = 5000;
const pollMs = 100;
/** The cluster must stay settled for this long, because there is a short pause between two moves. */
const settledMs = 1000;

/** Returns the JSON from the first running node that responds with 200. Throws if none does. */
async function readCluster(cluster, path) {
  let reason = 'no node is running';
  for (const node of cluster.nodes.filter(({ state }) => state === 'running')) {
    try {
      const response = await cluster.request('GET', path, { node, timeoutMs: requestTimeoutMs });
      if (response.status === 200) return response.json();
      reason = `${node.nodeId} returned ${response.status}: ${response.text()}`;
    } catch (error) {
      reason = `${node.nodeId}: ${error.message}`;
    }
  }
  throw new Error(`GET ${path}: ${reason}`);
}

/** Requests a change through any running node except `not`, and retries on 5xx. Resolves to the plan. */
export async function changeCluster(cluster, method, path, { not, timeoutMs = 30_000 } = {}) {
  const until = performance.now() + timeoutMs;
  for (;;) {
    const node = cluster.nodes.find((candidate) => candidate.state === 'running' && candidate.nodeId !== not);
    const response = await cluster.request(method, path, { node, timeoutMs: requestTimeoutMs });
    if (response.status === 200 || response.status === 202) return response.json().plan;
    if (response.status < 500 || performance.now() > until) {
      throw new Error(`${method} ${path} returned ${response.status}: ${response.text()}`);
    }
    await sleep(pollMs);
  }
}

/** Rebalances leaders that moved during loading and waits for that, so that none moves during the measurement. */
export async function rebalanceLeaders(cluster, { timeoutMs = 60_000 } = {}) {
  await changeCluster(cluster, 'POST', '/v1/cluster/rebalance');
  const until = performance.now() + timeoutMs;
  for (;;) {
    const led = new Map(cluster.nodes.map(({ nodeId }) => [nodeId, 0]));
    for (const { leader } of await partitionsWithLeaders(cluster)) led.set(leader, led.get(leader) + 1);
    const counts = [...led.values()];
    if (Math.max(...counts) - Math.min(...counts) <= 1) return;
    if (performance.now() > until)
      throw new Error(`leaders are still unbalanced after ${timeoutMs} ms: ${counts.join(', ')}`);
    await sleep(pollMs);
  }
}

/**
 * Polls the cluster and counts replicas that arrive at a node, including those that leave again. A replica counts as
 * soon as the partition map lists it.
 */
export class Moves {
  arrived = 0;
  /** The result of the last poll: { nodes, operations, partitions }. */
  seen;
  #cluster;
  #known = new Map();
  #stopped = false;
  #polls;
  #waiting = [];

  constructor(cluster) {
    this.#cluster = cluster;
    this.#polls = this.#poll();
  }

  get replicas() {
    return this.seen.partitions.reduce((sum, { replicas }) => sum + replicas.length, 0);
  }

  nodeState(nodeId) {
    return this.seen.nodes.find((node) => node.nodeId === nodeId)?.state;
  }

  async stop() {
    this.#stopped = true;
    await this.#polls;
  }

  /** Resolves after a poll that started after this call. */
  async nextPoll() {
    for (let polls = 0; polls < 2; polls += 1) await new Promise((resolve) => this.#waiting.push(resolve));
  }

  /**
   * Waits until no replica moves, no node joins or drains, and `also()` holds. Resolves to the time at which that state
   * began. Rejects after `timeoutMs` with the last observed state.
   */
  async settled(also = () => true, { timeoutMs = 300_000 } = {}) {
    const until = performance.now() + timeoutMs;
    let since;
    for (;;) {
      await this.nextPoll();
      const now = performance.now();
      const { nodes, operations, partitions } = this.seen;
      const changing = nodes.filter(({ state }) => state === 'joining' || state === 'draining');
      const isSettled = operations.length === 0 && changing.length === 0 && also();
      since = isSettled ? (since ?? now) : undefined;
      if (since !== undefined && now - since >= settledMs) return since;
      if (now > until) {
        const members = nodes.map(({ nodeId, state, replicas }) => `${nodeId} ${state}, ${replicas} replicas`);
        const bad = partitions.filter(({ replicas }) => replicas.some(({ state }) => state !== 'ok'));
        throw new Error(
          `the cluster has not settled after ${timeoutMs} ms: ${members.join('; ')}; operations ${JSON.stringify(operations)}; ` +
            `partitions ${JSON.stringify(bad)}`,
        );
      }
    }
  }

  async #poll() {
    while (!this.#stopped) {
      // Plans also count the metadata group, partition 0, which the partition list omits.
      const paths = ['', '/operations', '/partitions', '/partitions/0'].map((path) => `/v1/cluster${path}`);
      // Requests fail while there is no leader or a node is stopping. The next poll retries.
      const all = await Promise.all(paths.map((path) => readCluster(this.#cluster, path))).catch(() => undefined);
      if (all !== undefined) {
        const [{ nodes }, { operations }, ordinary, metadata] = all;
        const partitions = [metadata, ...ordinary];
        this.seen = { nodes, operations, partitions };
        this.#count(partitions);
        for (const resolve of this.#waiting.splice(0)) resolve();
      }
      await sleep(pollMs);
    }
  }

  #count(partitions) {
    for (const { id, epoch, replicas } of partitions) {
      const before = this.#known.get(id);
      // Ignores a stale map, which would make a replica count twice.
      if (before !== undefined && epoch < before.epoch) continue;
      const holders = new Set(replicas.map(({ nodeId }) => nodeId));
      if (before !== undefined) this.arrived += [...holders].filter((nodeId) => !before.holders.has(nodeId)).length;
      this.#known.set(id, { epoch, holders });
    }
  }
}
