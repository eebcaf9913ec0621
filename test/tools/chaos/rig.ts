/** A cluster of real processes with hooks for injecting faults. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startCluster, type ClusterSettings, type TestCluster, type TestNode } from '../../../src/testing/cluster.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { FaultyDisks } from './disk.ts';
import { Links } from './links.ts';
import { PeerProxy } from './proxy.ts';
import { SourceAddresses } from './source-addresses.ts';

export interface RigOptions {
  readonly nodes: number;
  readonly partitions: number;
  readonly settings?: ClusterSettings;
  /** The nodes require TLS and tokens. */
  readonly secure?: boolean;
  /** Default: this build's `startCluster`. */
  readonly startCluster?: typeof startCluster;
  /** The time limit for a restarted node to become ready. */
  readonly restartMsMax?: number;
}

const restartMsDefault = 60_000;
const readyPollMs = 50;
const quarantinePollMs = 250;

export class Rig {
  readonly cluster: TestCluster;
  readonly links: Links;
  /** A string gives the reason why disk faults are unavailable on this machine. */
  readonly disks: FaultyDisks | string;
  readonly #directory: string;
  readonly #proxies: ReadonlyMap<string, PeerProxy>;
  readonly #restartMsMax: number;
  #filesCorrupted = false;
  #quarantineTimer: NodeJS.Timeout | undefined;

  private constructor(parts: {
    readonly cluster: TestCluster;
    readonly links: Links;
    readonly disks: FaultyDisks | string;
    readonly directory: string;
    readonly proxies: ReadonlyMap<string, PeerProxy>;
    readonly restartMsMax: number;
  }) {
    this.cluster = parts.cluster;
    this.links = parts.links;
    this.disks = parts.disks;
    this.#directory = parts.directory;
    this.#proxies = parts.proxies;
    this.#restartMsMax = parts.restartMsMax;
  }

  /** Cleans up and rejects if the cluster does not start. */
  static async start({ nodes, partitions, settings, secure = false, ...options }: RigOptions): Promise<Rig> {
    const directory = mkdtempSync(join(tmpdir(), 'flotilla-chaos-'));
    const dataRoot = join(directory, 'nodes');
    mkdirSync(dataRoot);
    const links = new Links();
    const disks = FaultyDisks.prepare(directory);
    const sources = secure ? new SourceAddresses() : undefined;
    const proxies = new Map<string, PeerProxy>();
    const peerFront = async (nodeId: string, target: number): Promise<number> => {
      // A failed attempt to start may have left a proxy behind.
      await proxies.get(nodeId)?.stopListening();
      const proxy = new PeerProxy({ nodeId, target, links, sources });
      const [port = 0] = await freePorts(1);
      await proxy.listen(port);
      proxies.set(nodeId, proxy);
      return port;
    };
    try {
      const cluster = await (options.startCluster ?? startCluster)({
        nodes,
        partitions,
        replicationFactor: nodes - (1 - (nodes % 2)),
        dataRoot,
        keepData: false,
        peerFront,
        secure,
        ...(settings === undefined ? {} : { settings }),
        environment: (nodeId) => ({
          ...(typeof disks === 'string' ? {} : disks.environment(nodeId)),
          ...sources?.environment(nodeId),
        }),
      });
      const { restartMsMax = restartMsDefault } = options;
      return new Rig({ cluster, links, disks, directory, proxies, restartMsMax });
    } catch (error) {
      await Promise.all([...proxies.values()].map((proxy) => proxy.stopListening()));
      rmSync(directory, { recursive: true, force: true });
      throw error;
    }
  }

  get nodes(): readonly TestNode[] {
    return this.cluster.nodes;
  }

  others(node: TestNode): readonly TestNode[] {
    return this.nodes.filter((other) => other !== node);
  }

  /** The nodes by descending number of leaderships, according to the first running node. */
  async byLeaderships(): Promise<readonly TestNode[]> {
    const response = await this.cluster.request('GET', '/v1/cluster/partitions');
    const partitions = response.json() as readonly { readonly leader: string | null }[];
    const leads = ({ nodeId }: TestNode): number => partitions.filter(({ leader }) => leader === nodeId).length;
    return this.nodes.toSorted((one, other) => leads(other) - leads(one));
  }

  /** Kills the nodes at the same time. Their proxies then refuse connections, like a port without a process. */
  async kill(nodes: readonly TestNode[], signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    await Promise.all(nodes.map((node) => node.kill(signal)));
    await this.closeProxies(nodes);
  }

  /** Closes the proxies of nodes that have exited. */
  async closeProxies(nodes: readonly TestNode[]): Promise<void> {
    await Promise.all(this.#proxiesOf(nodes).map((proxy) => proxy.stopListening()));
  }

  /** Declares that files are corrupted on purpose, so that a quarantine is expected from now on. */
  expectCorruption(): void {
    this.#filesCorrupted = true;
  }

  /** Rejects if a node quarantines its data directory although no corruption was injected. */
  unexpectedQuarantine(): Promise<never> {
    return new Promise((_, reject) => {
      this.#quarantineTimer = setInterval(() => {
        if (this.#filesCorrupted) return;
        const quarantined = this.nodes
          .flatMap((node) => this.quarantinedDirectories(node))
          .map((directory) => basename(directory));
        if (quarantined.length > 0)
          reject(new Error(`${quarantined.join(', ')}: quarantined although no corruption was injected`));
      }, quarantinePollMs);
    });
  }

  /** Resolves when they are ready. */
  async restart(nodes: readonly TestNode[]): Promise<void> {
    await Promise.all(this.#proxiesOf(nodes).map((proxy) => proxy.listen()));
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      const names = nodes.map(({ nodeId }) => nodeId).join(', ');
      timer = setTimeout(() => {
        const quarantined = nodes
          .flatMap((node) => this.quarantinedDirectories(node))
          .map((directory) => basename(directory));
        reject(
          new Error(
            `${names} not ready ${this.#restartMsMax} ms after starting; quarantined directories: ${quarantined.join(', ') || 'none'}`,
          ),
        );
      }, this.#restartMsMax);
    });
    try {
      await Promise.race([late, Promise.all(nodes.map((node) => node.restart()))]);
    } finally {
      clearTimeout(timer);
    }
  }

  async ready(node: TestNode): Promise<void> {
    const endsAt = performance.now() + this.#restartMsMax;
    let last = 'no response';
    for (; performance.now() < endsAt; await delay(readyPollMs)) {
      const response = await this.cluster.request('GET', '/readyz', { node }).catch(() => undefined);
      if (response?.status === 200) return;
      last = response?.text() ?? last;
    }
    throw new Error(`${node.nodeId} has not recovered ${this.#restartMsMax} ms after starting: ${last}`);
  }

  quarantinedDirectories({ dataDir }: TestNode): readonly string[] {
    const root = dirname(dataDir);
    const prefixes = ['damaged', 'old'].map((kind) => `${basename(dataDir)}.${kind}-`);
    return readdirSync(root)
      .filter((name) => prefixes.some((prefix) => name.startsWith(prefix)))
      .map((name) => join(root, name));
  }

  /** Drops the packets on the node's incoming links, outgoing links or both. */
  cutOff(node: TestNode, direction: 'in' | 'out' | 'both'): void {
    for (const { nodeId } of this.others(node)) {
      if (direction !== 'out') this.links.set(nodeId, node.nodeId, { lost: true });
      if (direction !== 'in') this.links.set(node.nodeId, nodeId, { lost: true });
    }
  }

  /** Resets the connections between two nodes with RST. */
  reset(one: TestNode, other: TestNode): void {
    this.#proxies.get(one.nodeId)?.resetAll(other.nodeId);
    this.#proxies.get(other.nodeId)?.resetAll(one.nodeId);
  }

  #proxiesOf(nodes: readonly TestNode[]): readonly PeerProxy[] {
    return nodes.flatMap(({ nodeId }) => this.#proxies.get(nodeId) ?? []);
  }

  async close(): Promise<void> {
    clearInterval(this.#quarantineTimer);
    await this.cluster.close();
    await Promise.all([...this.#proxies.values()].map((proxy) => proxy.stopListening()));
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
