/** Reads the partition status of a running cluster, and maps keys to partitions locally. */
import { keyHash } from '../../dist/core/kv/key-hash.js';
import { sleep } from './report.js';

const requestTimeoutMs = 5000;
const pollMs = 50;

/**
 * Returns `/v1/cluster/partitions` from the first running node that knows every leader, or else from the node that
 * knows the most. `not` excludes a node, such as one that has just started.
 */
export async function readPartitions(cluster, { not } = {}) {
  let best;
  let reason = 'no node is running';
  for (const node of cluster.nodes) {
    if (node.state !== 'running' || node === not) continue;
    try {
      const response = await cluster.request('GET', '/v1/cluster/partitions', { node, timeoutMs: requestTimeoutMs });
      if (response.status !== 200) throw new Error(`${node.nodeId} returned ${response.status}: ${response.text()}`);
      const partitions = response.json().toSorted((a, b) => a.range[0] - b.range[0]);
      const led = partitions.filter(({ leader }) => leader !== null).length;
      if (led === partitions.length) return partitions;
      if (best === undefined || led > best.led) best = { led, partitions };
    } catch (error) {
      reason = error.message;
    }
  }
  if (best === undefined) throw new Error(`cannot get the partition status from any node: ${reason}`);
  return best.partitions;
}

/** As `readPartitions`, but waits until every partition has a leader. */
export async function partitionsWithLeaders(cluster, { timeoutMs = 30_000 } = {}) {
  const until = performance.now() + timeoutMs;
  for (;;) {
    const partitions = await readPartitions(cluster);
    const without = partitions.filter(({ leader }) => leader === null).map(({ id }) => id);
    if (without.length === 0) return partitions;
    if (performance.now() > until) throw new Error(`no leader after ${timeoutMs} ms: partitions ${without.join(', ')}`);
    await sleep(pollMs);
  }
}

/** Returns the id of the partition that holds `key`. `partitions` must be sorted by range. */
export function partitionOf(partitions, key) {
  const hash = keyHash(Buffer.from(key));
  let low = 0;
  for (let high = partitions.length - 1; low < high;) {
    const middle = (low + high + 1) >> 1;
    if (partitions[middle].range[0] <= hash) low = middle;
    else high = middle - 1;
  }
  return partitions[low].id;
}

/** `count` keys that begin with `prefix` and belong to the partitions with these ids. */
export function keysIn(partitions, ids, { count, prefix }) {
  const wanted = new Set(ids);
  const keys = [];
  for (let i = 0; keys.length < count; i += 1) {
    const key = `${prefix}-${i}`;
    if (wanted.has(partitionOf(partitions, key))) keys.push(key);
  }
  return keys;
}

/** The difference between two of these sums is the number of elections in between. */
export function sumOfTerms(partitions) {
  return partitions.reduce((sum, { term }) => sum + term, 0);
}

/**
 * Waits until each replica on `node` has been seen serving and at most `lagMax` entries behind its leader. Resolves to
 * that time, by `performance.now()`. One sighting per replica is enough, because under load some entries are always in
 * flight.
 */
export async function waitCaughtUp(cluster, node, { lagMax = 0, timeoutMs = 120_000 } = {}) {
  const until = performance.now() + timeoutMs;
  const seen = new Set();
  for (;;) {
    const partitions = await readPartitions(cluster, { not: node });
    const behind = [];
    for (const { id, leader, replicas } of partitions) {
      const replica = replicas.find(({ nodeId }) => nodeId === node.nodeId);
      if (replica === undefined) continue;
      if (leader !== null && replica.state === 'ok' && replica.lag <= lagMax) seen.add(id);
      if (!seen.has(id)) behind.push(`${id} (${replica.state}, ${replica.lag} entries)`);
    }
    if (behind.length === 0) return performance.now();
    if (performance.now() > until) {
      throw new Error(`${node.nodeId} has not caught up after ${timeoutMs} ms: partitions ${behind.join(', ')}`);
    }
    await sleep(pollMs);
  }
}

/** Caches each partition's leader. Callers `refresh` it after a failed or redirected request. */
export class LeaderMap {
  #cluster;
  #partitions;
  #leaders = new Map();
  #refreshing;

  static async read(cluster) {
    const map = new LeaderMap();
    map.#cluster = cluster;
    map.#take(await partitionsWithLeaders(cluster));
    return map;
  }

  get nodeCount() {
    return this.#cluster.nodes.length;
  }

  urlOf(key) {
    return this.urlOfPartition(this.partitionOf(key));
  }

  partitionOf(key) {
    return partitionOf(this.#partitions, key);
  }

  urlOfPartition(id) {
    const leader = this.#leaders.get(id);
    return this.#cluster.nodes.find(({ nodeId }) => nodeId === leader).url;
  }

  /** Concurrent callers share one refresh. A partition without a leader keeps its previous one. Never rejects. */
  refresh() {
    this.#refreshing ??= (async () => {
      await sleep(pollMs); // Collects callers that failed together, and gives an election time.
      try {
        this.#take(await readPartitions(this.#cluster));
      } catch {
        // No node responded. The cached leaders may become valid again; otherwise the next call retries.
      }
      this.#refreshing = undefined;
    })();
    return this.#refreshing;
  }

  #take(partitions) {
    this.#partitions = partitions;
    for (const { id, leader } of partitions) if (leader !== null) this.#leaders.set(id, leader);
  }
}
