/** A few whole nodes on the simulator's virtual time, with a fault-free network and disks. */
import { defaults, type Config } from '../../../src/config/config.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { TransferOutcome } from '../../../src/cluster/admin/transfer-types.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Replica } from '../../../src/cluster/replica/replica.ts';
import { DigestChecker } from '../../tools/simulator/checkers/digest-checker.ts';
import { SimDisk } from '../../tools/simulator/world/disk.ts';
import { Network } from '../../tools/simulator/world/network.ts';
import { Random } from '../../tools/simulator/random.ts';
import { RaftChecker } from '../../tools/simulator/checkers/raft-checker.ts';
import { SimScheduler } from '../../tools/simulator/world/scheduler.ts';
import { SimNode } from '../../tools/simulator/world/sim-node.ts';
import { SplitChecker } from '../../tools/simulator/checkers/split-checker.ts';
import { WatchChecker } from '../../tools/simulator/checkers/watch-checker.ts';
import { SimTrace } from '../../tools/simulator/trace.ts';
import { SocketNetwork } from '../../tools/simulator/world/sockets/socket-network.ts';
import type { World } from '../../tools/simulator/world/world.ts';
import { goodDisk, hungDisk, quality, slowDisk } from './quality.ts';

/** The first partition, and by default the only one. */
export const p1 = 1 as PartitionId;

const seed = 1;
const connectedWithinMs = 500;
/** Enough for thousands of keys. With megabytes per node, every other start causes a full garbage collection. */
const caches = { headerCacheBytes: 256 * 1024, valueCacheBytes: 256 * 1024 };

export interface NodesOptions {
  readonly nodes?: number;
  /** Instead of n1, n2, …: by their names the ring gives them what they hold. */
  readonly names?: readonly string[];
  readonly labelsOf?: (nodeId: NodeId) => Readonly<Record<string, string>>;
  readonly replicationFactor?: number | 'auto';
  /** Default 1. The helpers below that name no partition use the first. */
  readonly partitions?: number | 'auto';
  /** See `World.announces`. */
  readonly announces?: boolean;
  /** See `World.sockets`. Neither `asked` nor `sent` is recorded then. */
  readonly sockets?: boolean;
  /** The checkers follow splits. */
  readonly splits?: boolean;
  /** Nodes that start with a later build, and its feature level. */
  readonly supportedLevels?: Readonly<Record<string, number>>;
  /** Only for the initial members. */
  readonly startHooks?: (node: SimNode) => SimNode['startHooks'][number];
  /** The delay in one direction. Default: none. */
  readonly distanceMs?: (from: NodeId, to: NodeId) => number;
  readonly settings?: {
    readonly [
      Part in
        | 'raft'
        | 'state'
        | 'snapshots'
        | 'placement'
        | 'scrub'
        | 'limits'
        | 'auth'
        | 'watch'
        | 'transport'
        | 'storage'
    ]?: Partial<Config[Part]>;
  };
}

export class Nodes {
  readonly network: Network;
  /** What nodes ask of each other besides Raft: `n1>n2 leaving`. */
  readonly asked: string[] = [];
  /** The type and partition of each message that a node has sent, while `countsMessages` is set. */
  readonly sent: string[] = [];
  countsMessages = false;
  /** Replicas that were told that they differ from a majority, each with what was true then. */
  readonly differing: {
    readonly nodeId: string;
    readonly partition: number;
    readonly reason: string;
    readonly leaders: string;
  }[] = [];
  /** Whose disks are slow now. */
  readonly slow = new Set<string>();
  /** Whose disks take an hour for each write that begins now. */
  readonly hung = new Set<string>();
  /** How all other disks behave. */
  usualDisk = goodDisk;
  readonly world: World;
  readonly #nodes: SimNode[];
  #broken: unknown;

  /** n1, n2, …: up, with a leader of the partition that all of its replicas know. */
  static async start(options: NodesOptions = {}): Promise<Nodes> {
    const nodes = new Nodes(options);
    for (const node of nodes.#nodes) {
      node.supportedLevel = options.supportedLevels?.[node.nodeId] ?? node.supportedLevel;
      if (options.startHooks) node.startHooks.push(options.startHooks(node));
      node.start();
    }
    await nodes.until(() => nodes.#nodes.every((node) => node.admin()?.readiness().ready === true));
    // By now all nodes are connected.
    await nodes.run(connectedWithinMs);
    return nodes;
  }

  private constructor({ nodes = 3, names, replicationFactor = nodes, partitions = 1, ...options }: NodesOptions) {
    const { settings = {}, distanceMs = () => 0 } = options;
    const scheduler = new SimScheduler();
    const trace = new SimTrace(() => scheduler.now());
    const founders = (names ?? Array.from({ length: nodes }, (_, index) => `n${index + 1}`)) as NodeId[];
    const listener = { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' };
    const bootstrap = {
      partitions,
      replicationFactor,
      nodes: founders.map((nodeId) => ({
        nodeId,
        http: `http://${nodeId}:1`,
        peer: `${nodeId}:1`,
        ...(options.labelsOf && { labels: options.labelsOf(nodeId) }),
      })),
    };
    const config = {
      ...defaults,
      dataDir: '/none',
      http: listener,
      peer: listener,
      bootstrap,
      storage: { ...defaults.storage, ...caches, ...settings.storage },
      raft: { ...defaults.raft, ...settings.raft },
      limits: { ...defaults.limits, bootstrapWaitMs: 0, ...settings.limits },
      transport: { ...defaults.transport, ...settings.transport },
      watch: { ...defaults.watch, ...settings.watch },
      auth: { ...defaults.auth, ...settings.auth },
      state: { ...defaults.state, ...settings.state },
      snapshots: { ...defaults.snapshots, ...settings.snapshots },
      placement: { ...defaults.placement, ...settings.placement },
      // Scrubbing is opt-in, because it draws random numbers.
      scrub: { ...defaults.scrub, everyMs: 0, ...settings.scrub },
    };
    const random = (stream: string): Random => new Random(seed, stream);
    const watches = new WatchChecker();
    const initial = buildPartitionMap(bootstrap);
    const splits = options.splits === true ? new SplitChecker(initial, [watches]) : undefined;
    const map = splits?.map ?? initial;
    this.network = new Network({
      scheduler,
      trace,
      random,
      config: config.transport,
      quality,
      distanceMs,
      encoded: false,
    });
    this.#listen();
    this.world = {
      seed,
      config,
      map,
      scheduler,
      network: this.network,
      raftChecker: new RaftChecker((id) => map.partition(id)?.replicas ?? []),
      trace,
      keyIn: () => 'probe',
      installing: () => undefined,
      digests: this.#digests(),
      watches,
      ...(splits && { splits }),
      ...(options.sockets === true && { sockets: new SocketNetwork(this.network) }),
      announces: options.announces ?? false,
      violated: (violation) => (this.#broken ??= violation),
    };
    this.#nodes = founders.map((nodeId, number) => this.#machine(nodeId, number, false));
  }

  #digests(): DigestChecker {
    const judge = new DigestChecker((violation) => (this.#broken ??= violation));
    judge.onReported = (nodeId, partition, reason) =>
      this.differing.push({ nodeId, partition, reason, leaders: this.leaders().join() });
    return judge;
  }

  #listen(): void {
    const { network, asked } = this;
    const attach = network.attach.bind(network);
    network.attach = (endpoint) => {
      const transport = attach(endpoint);
      return {
        ...transport,
        send: (to, partition, message) => {
          if (this.countsMessages) this.sent.push(`${message.type} ${partition}`);
          transport.send(to, partition, message);
        },
        request: (to, kind, ...rest) => {
          asked.push(`${endpoint.nodeId}>${to} ${kind}`);
          return transport.request(to, kind, ...rest);
        },
      };
    };
  }

  #machine(nodeId: NodeId, number: number, joins: boolean, world = this.world, wallOffsetMs = 0): SimNode {
    const { scheduler, config } = this.world;
    const after = (delayMs: number, run: () => void): (() => void) =>
      scheduler.after(delayMs, () => {
        scheduler.maySettlePromises();
        run();
      });
    const disk = new SimDisk({
      nodeId,
      clusterName: config.clusterName,
      random: new Random(seed, `disk ${nodeId}`).next,
      after,
      faults: () => (this.hung.has(nodeId) ? hungDisk : this.slow.has(nodeId) ? slowDisk : this.usualDisk),
    });
    return new SimNode({
      world,
      nodeId,
      number,
      disk,
      random: new Random(seed, `${world === this.world ? 'node' : 'duplicate'} ${nodeId}`),
      clock: { rate: 1, wallOffsetMs },
      joins,
      corruptionExpected: () => false,
      onStopped: () => undefined,
    });
  }

  get all(): readonly SimNode[] {
    return this.#nodes;
  }

  /** Another machine of this name, with nothing on its disk, that waits to be let in. */
  replaceMachine(name: string): SimNode {
    const number = this.#nodes.indexOf(this.node(name));
    this.node(name).kill();
    this.world.raftChecker.wiped(name as NodeId);
    const machine = this.#machine(name as NodeId, number, true);
    this.#nodes[number] = machine;
    return machine;
  }

  /** Empty machines in the place of the initial members. They may bootstrap a cluster, with checkers of its own. */
  duplicateMachines(wallOffsetMs = 0): SimNode[] {
    const { world } = this;
    const raftChecker = new RaftChecker((id) => world.map.partition(id)?.replicas ?? []);
    const own = { ...world, raftChecker, watches: new WatchChecker(), digests: this.#digests() };
    return world.map.nodes.map(({ nodeId }, number) => this.#machine(nodeId, number, false, own, wallOffsetMs));
  }

  /** A further machine, not started yet, that will wait to be added. */
  addMachine(name: string): SimNode {
    const machine = this.#machine(name as NodeId, this.#nodes.length, true);
    this.#nodes.push(machine);
    return machine;
  }

  node(name: string): SimNode {
    const node = this.#nodes.find(({ nodeId }) => nodeId === name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  /** A value changes on the disk of a node, or vanishes, behind the database's back. */
  rot(name: string, key: string, change: (stored: Buffer) => Buffer | undefined): void {
    this.world.digests.corrupted(name as NodeId, p1);
    if (!this.node(name).disk.rot(p1, Buffer.from(key), change)) throw new Error(`${name} has no ${key} in a table`);
  }

  /** It is killed and comes back: then all that it has stored is in tables. */
  async restart(name: string): Promise<void> {
    this.node(name).kill();
    this.node(name).start();
    await this.until(() => this.node(name).admin()?.readiness().ready === true);
  }

  replica(name: string): Replica {
    const replica = this.node(name).replica(p1);
    if (replica === undefined) throw new Error(`${name} has no replica`);
    return replica;
  }

  /** Nodes on which the partition was founded, in the order of their replicas, which is 1, 2, 3. */
  get members(): readonly NodeId[] {
    return this.world.map.partition(p1)?.replicas.map(({ nodeId }) => nodeId) ?? [];
  }

  /** The other ones. */
  get others(): readonly NodeId[] {
    return this.#nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !this.members.includes(nodeId));
  }

  now(): number {
    return this.world.scheduler.now();
  }

  async run(ms: number): Promise<void> {
    await this.world.scheduler.runUntil(this.now() + ms, () => this.#broken !== undefined);
    this.#check();
  }

  /** Lets one event happen after the other, and stands still behind the first after which it is so. False when it is not so in time. */
  async untilEvent(isSo: () => boolean, withinMs: number): Promise<boolean> {
    let seen = false;
    await this.world.scheduler.runUntil(this.now() + withinMs, () => {
      seen = this.#broken === undefined && isSo();
      return seen || this.#broken !== undefined;
    });
    this.#check();
    return seen;
  }

  #check(): void {
    if (this.#broken !== undefined) throw this.#broken instanceof Error ? this.#broken : new Error('violated');
  }

  /** Lets time pass until it is so; returns how long that took, give or take a millisecond. */
  async until(isSo: () => boolean, withinMs = 10_000): Promise<number> {
    const startedAt = this.now();
    while (!isSo()) {
      if (this.now() - startedAt >= withinMs) throw new Error(`it is not so after ${withinMs} ms`);
      await this.run(1);
    }
    return this.now() - startedAt;
  }

  /** By their own word. */
  leaders(): string[] {
    return this.#nodes
      .filter((node) => node.replica(p1)?.status().role === 'leader')
      .map(({ nodeId }) => nodeId as string);
  }

  async lead(name: string): Promise<Replica> {
    for (const leader of this.leaders()) if (leader !== name) void this.move(leader, name);
    await this.until(() => this.leaders().join() === name);
    return this.replica(name);
  }

  /** Asks the node `at` to see to it that `to` leads. */
  async move(at: string, to: string, timeoutMs = 5000): Promise<TransferOutcome> {
    const admin = this.node(at).admin();
    if (admin === undefined) throw new Error(`${at} is not up`);
    this.world.scheduler.maySettlePromises();
    return admin.transferLeadership(p1, to as NodeId, admin.nowMs() + timeoutMs);
  }

  /** A linearizable read, through the node `at`. */
  async get(at: string, timeoutMs = 5000): Promise<KvOutcome> {
    this.world.scheduler.maySettlePromises();
    const deadlineAt = this.now() + timeoutMs;
    return this.node(at).execute({ type: 'read', key: Buffer.from('k') }, { route: 'forward', deadlineAt, hops: 0 });
  }

  /** Lets time pass until `work` is done. */
  async done<T>(work: Promise<T>, withinMs?: number): Promise<{ readonly outcome: T; readonly tookMs: number }> {
    let settled: { readonly outcome: T } | undefined;
    void work.then((outcome) => (settled = { outcome }));
    const tookMs = await this.until(() => settled !== undefined, withinMs);
    return { outcome: await work, tookMs };
  }

  /** `name` is asked to stop, and is held up a while before it is down: it waits for the answer of `by`. */
  async leaveSlowly(name: string, by: string): Promise<void> {
    this.network.block(name as NodeId, by as NodeId, new Set());
    this.node(name).shutDown();
    // Lets the shutdown announcement reach the other nodes.
    await this.run(5);
  }
}
