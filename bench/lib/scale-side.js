/** One side of `npm run bench -- scale`: one or more clusters, and the applications that call them. */
import { startCluster } from '../../dist/testing/cluster.js';
import { Helper } from './helper.js';
import { changeCluster, Moves, rebalanceLeaders } from './membership.js';
import { partitionsWithLeaders, sumOfTerms } from './partitions.js';
import { cpuSeconds } from './processes.js';

const partitionsPerNode = 4;
const nodesPerApplication = 3;

/** The metric of each figure that is counted per call. */
const counters = {
  messages: 'flotilla_peer_sent_messages_total',
  packets: 'flotilla_peer_socket_writes_total',
  bytes: 'flotilla_peer_sent_bytes_total',
  requests: 'flotilla_http_request_duration_seconds_count',
};

export class ScaleSide {
  #clusters = [];
  #helper = new Helper('scale-load.js');

  /** `sizes` has the number of nodes of each cluster. With `sharded`, every application calls all the clusters. */
  async start(sizes, { sharded = false } = {}) {
    for (const nodes of sizes) {
      const partitions = partitionsPerNode * nodes;
      const cluster = await startCluster({ nodes, partitions, replicationFactor: 3, timeoutMs: 120_000 });
      this.#clusters.push(cluster);
      await settle(cluster);
    }
    const urls = this.#clusters.map(({ nodes }) => nodes.map(({ url }) => url));
    for (let at = 0; at < this.pids.length / nodesPerApplication; at += 1) {
      await this.#helper.ask({ job: 'addApplication', clusters: sharded ? urls : [urls[at % urls.length]] });
    }
  }

  get pids() {
    return this.#clusters.flatMap(({ nodes }) => nodes.map(({ pid }) => pid));
  }

  /** The most peers with which a node shares a partition. */
  async dataPeers() {
    const counts = [];
    for (const cluster of this.#clusters) {
      const sets = (await partitionsWithLeaders(cluster)).map(({ replicas }) => replicas.map(({ nodeId }) => nodeId));
      for (const { nodeId } of cluster.nodes) {
        counts.push(new Set(sets.filter((set) => set.includes(nodeId)).flat()).size - 1);
      }
    }
    return Math.max(...counts);
  }

  /** Keeps this many mirrors of a prefix without writes open. */
  async mirror(perNode) {
    await this.#helper.ask({ job: 'mirror', count: perNode * this.pids.length });
  }

  /** All figures but `perSecond` and `elections` are per call, and summed over the nodes. */
  async run({ operation, callersPerNode, seconds }) {
    const termsBefore = await this.#terms();
    const before = await this.#counts();
    const cpuBefore = cpuSeconds(this.pids);
    const load = await this.#helper.ask({ job: 'run', operation, callers: callersPerNode * this.pids.length, seconds });
    const cpuMicros = (cpuSeconds(this.pids) - cpuBefore) * 1e6;
    const after = await this.#counts();
    return {
      perSecond: load.calls / load.seconds,
      cpuMicros: cpuMicros / load.calls,
      ...Object.fromEntries(Object.keys(counters).map((name) => [name, (after[name] - before[name]) / load.calls])),
      elections: (await this.#terms()) - termsBefore,
    };
  }

  async stop() {
    await this.#helper.stop();
    await Promise.all(this.#clusters.map((cluster) => cluster.close()));
  }

  async #terms() {
    return sumOfTerms((await Promise.all(this.#clusters.map((cluster) => partitionsWithLeaders(cluster)))).flat());
  }

  async #counts() {
    const pages = await Promise.all(
      this.#clusters.flatMap((cluster) => cluster.nodes.map((node) => cluster.request('GET', '/metrics', { node }))),
    );
    const lines = pages.flatMap((page) => page.text().split('\n'));
    return Object.fromEntries(Object.entries(counters).map(([name, metric]) => [name, sumOf(lines, metric)]));
  }
}

function sumOf(lines, metric) {
  const samples = lines.filter((line) => line.startsWith(metric));
  if (samples.length === 0) throw new Error(`the nodes do not report ${metric}; run npm run build`);
  return samples.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0);
}

/** Brings replicas and leaders to where the controller wants them, so that it moves none during a turn. */
async function settle(cluster) {
  const moves = new Moves(cluster);
  try {
    await changeCluster(cluster, 'POST', '/v1/cluster/rebalance');
    await moves.settled();
  } finally {
    await moves.stop();
  }
  await rebalanceLeaders(cluster);
}
