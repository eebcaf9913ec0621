/** One target of `npm run bench -- neighbours`: a cluster, its light client, and a heavy client for each load. */
import http from 'node:http';
import { Helper } from './helper.js';
import { rebalanceLeaders } from './membership.js';
import { partitionsWithLeaders } from './partitions.js';
import { cpuSeconds, waitAtRest } from './processes.js';
import { send } from './requests.js';
import { startEtcd, startFlotilla } from './targets.js';

/** A call is normal while it takes at most this many times the quiet p99. */
const normalSlowdownMax = 5;
/** The sampling of a profiler takes about 7% of a core in each idle node. */
const profiledRestPercent = 35;

const agent = new http.Agent({ keepAlive: false });

export class SharedStore {
  name;
  #options;
  #target;
  #neighbour;
  #neighbourUrls;
  #quietP99Ms;

  /** `name` is `etcd3` for etcd. Any other is Flotilla, from `checkout` if that is set. */
  constructor(name, options) {
    this.name = name;
    this.#options = options;
  }

  get #isEtcd() {
    return this.name === 'etcd3';
  }

  async start() {
    const { partitions, checkout, nodeOptions, seconds } = this.#options;
    const environment = () => (nodeOptions === '' ? {} : { NODE_OPTIONS: nodeOptions });
    this.#target = await (this.#isEtcd ? startEtcd() : startFlotilla({ partitions, checkout, environment }));
    this.#neighbour = new Helper('neighbour.js');
    const access = await this.#access();
    await withHeavyClient((heavy) => heavy.ask({ job: 'preload', ...access }));
    await this.#connectNeighbour(access);
    await this.#neighbour.ask({ job: 'warmUp', seconds: seconds / 2 });
    await this.#waitUntilCalm();
  }

  /** The first load must be `quiet`. Leaves the cluster calm. */
  async measure(name) {
    const { seconds } = this.#options;
    const access = await this.#access();
    await this.#connectNeighbour(access);
    const { before, heavy, calls, alone } = await withHeavyClient(async (heavyClient) => {
      const { isTimed, isSteady } = await heavyClient.ask({ job: 'prepare', name, ...access });
      const speedAlone = isSteady ? await this.#runAlone(heavyClient) : undefined;
      if (!isTimed) await this.#waitUntilCalm();
      const counters = await this.#counters();
      await this.#neighbour.ask({ job: 'begin' });
      const speed = await heavyClient.ask({ job: 'run', seconds });
      const normalMs = this.#quietP99Ms && normalSlowdownMax * this.#quietP99Ms;
      const finished = await this.#neighbour.ask({ job: 'finish', seconds, normalMs });
      return { before: counters, heavy: speed, calls: finished, alone: speedAlone };
    });
    // The heavy client is gone, because its retries can keep a cluster too busy to respond to anything else.
    await this.#waitAtRest();
    const counted = difference(await this.#counters(), before);
    const lease = await this.#neighbour.ask({ job: 'release' });
    await withHeavyClient((heavyClient) => heavyClient.ask({ job: 'cleanUp', name, ...access }));
    if (name === 'quiet') this.#quietP99Ms = calls.p99Ms;
    const result = {
      neighbour: { ...calls, ...lease },
      slowdown: calls.p99Ms / this.#quietP99Ms,
      heavy,
      alone,
      ...counted,
    };
    // Otherwise this target's compactions would overlap the other's next load.
    await this.#waitUntilCalm();
    return result;
  }

  async close() {
    await this.#neighbour?.stop();
    // A process writes its profile only if it exits by itself.
    const nodes = this.#options.nodeOptions === '' ? [] : (this.#target?.cluster?.nodes ?? []);
    await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
    await this.#target?.close();
  }

  /** Warms up a steady load, and measures it while the neighbour is idle. */
  async #runAlone(heavyClient) {
    const { seconds } = this.#options;
    const before = await this.#counters();
    await heavyClient.ask({ job: 'warmUp', secondsMax: seconds / 2 });
    await this.#waitUntilCalm();
    const { perSecond } = await heavyClient.ask({ job: 'run', seconds });
    return { perSecond, elections: difference(await this.#counters(), before).elections };
  }

  /** Clients of etcd talk to its leader, so that no member forwards a call. */
  async #access() {
    const { checkout, keys } = this.#options;
    if (this.#isEtcd) return { library: 'etcd3', urls: [await this.#target.leaderUrl()], keys };
    return { library: 'flotilla', urls: this.#urls(), checkout, keys };
  }

  #urls() {
    return this.#target.urls ?? this.#target.cluster.nodes.map(({ url }) => url);
  }

  /** The neighbour keeps its client, unless etcd has a new leader. */
  async #connectNeighbour(access) {
    if (this.#neighbourUrls === access.urls.join()) return;
    this.#neighbourUrls = access.urls.join();
    await this.#neighbour.ask({ job: 'connect', ...access });
  }

  /** Leaders that a load has moved are spread again, so that their transfers do not count against the next load. */
  async #waitUntilCalm() {
    const { cluster } = this.#target;
    if (!this.#isEtcd && !(await hasEvenLeaders(cluster))) {
      // Leaders are kept off a node that has lost many, and the next load then starts regardless.
      await rebalanceLeaders(cluster).catch((error) => console.warn(`${this.name}: ${error.message}`));
    }
    await this.#waitAtRest();
  }

  #waitAtRest() {
    const isProfiled = !this.#isEtcd && this.#options.nodeOptions.includes('-prof');
    return waitAtRest(this.#target.pids(), undefined, isProfiled ? profiledRestPercent : undefined);
  }

  async #counters() {
    const pages = await Promise.all(this.#urls().map(async (url) => (await send(agent, 'GET', `${url}/metrics`)).body));
    const serverCpuSeconds = cpuSeconds(this.#target.pids());
    if (this.#isEtcd) {
      const seen = samplesOf(pages, 'etcd_server_leader_changes_seen_total').map(({ value }) => value);
      return { elections: Math.max(...seen), serverCpuSeconds };
    }
    const elections = samplesOf(pages, 'flotilla_elections_started_total').reduce((sum, { value }) => sum + value, 0);
    const refusals = {};
    for (const { labels, value } of samplesOf(pages, 'flotilla_http_refusals_total')) {
      const [, reason] = /reason="(\w+)"/.exec(labels);
      if (reason !== 'not_leader') refusals[reason] = (refusals[reason] ?? 0) + value;
    }
    return { elections, refusals, serverCpuSeconds };
  }
}

async function withHeavyClient(work) {
  const heavy = new Helper('heavy-client.js');
  try {
    return await work(heavy);
  } finally {
    await heavy.stop();
  }
}

async function hasEvenLeaders(cluster) {
  const partitions = await partitionsWithLeaders(cluster);
  const led = cluster.nodes.map(({ nodeId }) => partitions.filter(({ leader }) => leader === nodeId).length);
  return Math.max(...led) - Math.min(...led) <= 1;
}

function samplesOf(pages, metric) {
  const line = new RegExp(`^${metric}(\\{.*\\})? (\\S+)$`, 'gm');
  return pages
    .flatMap((page) => [...page.matchAll(line)])
    .map(([, labels, value]) => ({ labels, value: Number(value) }));
}

function difference(after, before) {
  const grown = Object.entries(after.refusals ?? {})
    .map(([reason, count]) => [reason, count - (before.refusals[reason] ?? 0)])
    .filter(([, count]) => count > 0);
  return {
    elections: after.elections - before.elections,
    refusals: after.refusals && Object.fromEntries(grown),
    serverCpuSeconds: after.serverCpuSeconds - before.serverCpuSeconds,
  };
}
