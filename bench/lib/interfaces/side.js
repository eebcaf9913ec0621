/** One side of `interfaces`: this build, the peers, or the baseline. */
import { Helper } from '../helper.js';
import { makeDirectory, removeDirectory } from '../processes.js';
import { startEtcd, startFlotilla, startRedis } from '../targets.js';
import { families } from './rows.js';

/**
 * Starts what a library connects to. Resolves to its `urls`, `pids()` and `close()`. An embedded store needs nothing.
 */
const starters = {
  async flotilla({ partitions, checkout }) {
    const { cluster, pids, close } = await startFlotilla({ partitions, checkout });
    return { urls: cluster.nodes.map(({ url }) => url), pids, close };
  },
  /** Clients talk to etcd's leader, so that no member forwards a call. */
  async etcd3({ restore }) {
    const { leaderUrl, pids, close } = await startEtcd(undefined, { restore });
    return { urls: [await leaderUrl()], pids, close };
  },
  async redis() {
    const { url, pids, close } = await startRedis();
    return { urls: [url], pids, close };
  },
};

/** Owns the side's servers and its application process. Rows share them, so that later rows find warm code. */
export class Side {
  #partitions;
  #servers = new Map();
  #application;

  /** `name` is `flotilla`, `peer` or `baseline`. Only the baseline has a `checkout`. */
  constructor(name, { partitions, checkout }) {
    this.name = name;
    this.checkout = checkout;
    this.#partitions = partitions;
  }

  /** Undefined for the peer of a family that has none. */
  libraryOf({ family }) {
    return families[family].sides[this.name === 'peer' ? 1 : 0];
  }

  pids() {
    const servers = [...this.#servers.values()].flatMap((server) => server.pids());
    return this.#application === undefined ? servers : [...servers, this.#application.helper.pid];
  }

  /** A new and empty server, which the caller closes. For `restore`, see `startEtcd`. */
  newServer(library, { restore } = {}) {
    return starters[library]({ partitions: this.#partitions, checkout: this.checkout, restore });
  }

  /** The server that rows share under `key`. `fill` runs once, after its start. */
  async sharedServer(library, { key = library, fill } = {}) {
    if (!this.#servers.has(key)) {
      this.#servers.set(key, await this.newServer(library));
      await fill?.(this.#servers.get(key));
    }
    return this.#servers.get(key);
  }

  /** Begins a row of the kind `loop`. */
  async beginLoop(row) {
    const library = this.libraryOf(row);
    const server = library in starters ? await this.sharedServer(library) : undefined;
    this.#application ??= { helper: new Helper('interfaces/load.js'), directory: makeDirectory('flotilla-bench-') };
    const { helper, directory } = this.#application;
    await helper.ask({ job: 'begin', row, library, urls: server?.urls, directory, checkout: this.checkout });
    return { run: (seconds) => helper.ask({ job: 'run', seconds }), end: () => helper.ask({ job: 'end' }) };
  }

  /** Each family has an application process of its own. */
  async stopApplication() {
    if (this.#application === undefined) return;
    await this.#application.helper.stop();
    removeDirectory(this.#application.directory);
    this.#application = undefined;
  }

  async close() {
    await this.stopApplication();
    for (const server of this.#servers.values()) await server.close();
    this.#servers.clear();
  }
}
