/** One side of a comparison of client libraries. */
import { importEntry } from './checkout.js';
import { Helper } from './helper.js';
import { cpuSeconds } from './processes.js';
import { startEtcd } from './targets.js';

const startSeconds = 3;

/** A cluster and the process of the client that calls it. */
export class Contender {
  #name;
  #layout;
  #library;
  #keys;
  #partitions;
  #roundTripMs;
  #program;
  #checkout;
  #running;

  /**
   * `layout` is `etcd3` or a layout of Flotilla's leaders, and is also the default of `name`. `roundTripMs` separates
   * any two of its processes. The client's process runs `program`. With `checkout`, the nodes and the client run the
   * build in that directory.
   */
  constructor(layout, { name = layout, keys, partitions, roundTripMs, program = 'library-load.js', checkout }) {
    this.#checkout = checkout;
    this.#name = name;
    this.#layout = layout;
    this.#program = program;
    this.#roundTripMs = roundTripMs;
    this.#library = layout === 'etcd3' ? layout : 'flotilla';
    this.#keys = keys;
    this.#partitions = partitions;
  }

  get name() {
    return this.#name;
  }

  get isFlotilla() {
    return this.#library === 'flotilla';
  }

  pids() {
    return this.#running?.pids ?? [];
  }

  /**
   * Keeps the running cluster unless the row needs another partition count. etcd has no partitions.
   * `optionsFor(cluster)` returns the options of the operation.
   */
  async begin({ operation, partitions = this.#partitions, setup, optionsFor }) {
    if (this.#running === undefined || (this.isFlotilla && this.#running.partitions !== partitions)) {
      await this.#start(partitions);
      await this.#ask({ job: 'preload' });
    }
    if (setup !== undefined && !this.#running.setups.has(setup)) {
      await this.#ask({ job: setup });
      this.#running.setups.add(setup);
    }
    await this.#ask({ job: 'begin', operation, options: await optionsFor?.(this.#running.cluster) });
  }

  /** Writes the data that the next run uses up. */
  async prepare() {
    await this.#ask({ job: 'prepare' });
  }

  /** Closes the row's watches and extra clients. */
  async end() {
    await this.#ask({ job: 'end' });
  }

  async run({ callers, callsMax, pauseMsMax }, runSeconds) {
    const cpuBefore = cpuSeconds(this.pids());
    const job = { job: 'run', callers, callsMax, pauseMsMax, seconds: runSeconds };
    const { calls, seconds, cpuMicros, ...latency } = await this.#ask(job);
    return {
      target: this.#name,
      calls,
      seconds,
      perSecond: calls / seconds,
      ...latency,
      clientCpuMicros: cpuMicros / calls,
      serverCpuMicros: ((cpuSeconds(this.pids()) - cpuBefore) * 1e6) / calls,
    };
  }

  /** Measures a new cluster and a new client, from the moment at which the cluster has its leaders. */
  async runAtStart(row) {
    await this.#start(this.#partitions);
    await this.#ask({ job: 'begin', operation: row.operation });
    const run = await this.run(row, startSeconds);
    await this.stop();
    return run;
  }

  async stop() {
    await this.#running?.helper.stop();
    await this.#running?.cluster.close();
    await this.#running?.network?.close();
    this.#running = undefined;
  }

  async #start(partitions) {
    await this.stop();
    const isEtcd = this.#library === 'etcd3';
    const isAuto = this.#layout === 'auto';
    const layout = {
      partitions: isAuto && partitions === 12 ? 'auto' : partitions,
      settings: { placement: { leaders: isAuto ? 'together' : this.#layout } },
      timeoutMs: 60_000,
    };
    const { startCluster } = await importEntry('./testing', this.#checkout);
    const network = this.#roundTripMs === undefined ? undefined : await equidistant(layout, this.#roundTripMs);
    const cluster = await (isEtcd ? startEtcd(network) : (network?.startCluster() ?? startCluster(layout)));
    const pids = isEtcd ? cluster.pids() : cluster.nodes.map(({ pid }) => pid);
    this.#running = { cluster, network, pids, partitions, helper: new Helper(this.#program), setups: new Set() };
  }

  async #ask(job) {
    const { cluster, network, helper } = this.#running;
    const urls = this.#library === 'etcd3' ? [await cluster.leaderUrl()] : cluster.nodes.map(({ url }) => url);
    const target = { library: this.#library, urls, isDistant: network !== undefined, checkout: this.#checkout };
    return helper.ask({ ...target, keys: this.#keys, ...job });
  }
}

/** The relay takes etcd's members for clients when they dial, which gives the same distance. */
async function equidistant(layout, roundTripMs) {
  const { Zones } = await import('../../test/tools/chaos/zones.ts');
  return new Zones({ ...layout, zones: ['a', 'b', 'c'], clientZone: 'client', roundTripMs });
}
