/** Three replicas of one partition over memory storage; the test decides what is delivered and what becomes durable. */
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import { put } from '../../core/kv/partition.ts';
import { defaults, type SnapshotConfig } from '../../../src/config/config.ts';
import type { Command } from '../../../src/core/kv/commands/table.ts';
import type { Dedup, KeyRange } from '../../../src/core/kv/types.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { encodeConfiguration } from '../../../src/core/raft/configuration.ts';
import type { Message, ReplicaId } from '../../../src/core/raft/types.ts';
import type { Clock } from '../../../src/base/clock.ts';
import type { LeaderHint, NodeId, PartitionId, ReplicaDescriptor } from '../../../src/core/ports/ids.ts';
import type { SnapshotDue } from '../../../src/cluster/replica/options.ts';
import type { ReadQuery } from '../../../src/cluster/replica/pending.ts';
import type { TermStampService } from '../../../src/cluster/stamps/term-stamps.ts';
import { bootstrapConfiguration } from '../../../src/cluster/replica/initial-configuration.ts';
import { Replica } from '../../../src/cluster/replica/replica.ts';
import { nodeAccount } from '../../../src/cluster/scheduler/account.ts';
import { Pace } from '../../../src/cluster/scheduler/pace.ts';
import { RangeQueue, type RangeSlot } from '../../../src/cluster/scheduler/range-queue.ts';
import type { TakeSchedulerTurn } from '../../../src/cluster/scheduler/request-queue.ts';
import { SnapshotReceiver } from '../../../src/cluster/snapshot/snapshot-receiver.ts';
import { SnapshotSender } from '../../../src/cluster/snapshot/snapshot-sender.ts';
import {
  type MemoryStorage,
  type MemoryStorageOptions,
  openMemoryStorage,
} from '../../tools/simulator/memory-storage.ts';
import { serve } from '../../network/rpc/serve.ts';

const partition = 1 as PartitionId;

export interface Sent {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: Message;
}

const ignore = (): void => undefined;

export class World {
  now = 0;
  readonly replicas = new Map<NodeId, Replica>();
  readonly storages = new Map<NodeId, MemoryStorage>();
  readonly leaders = new Map<NodeId, LeaderHint | undefined>();
  /** Sent and not yet delivered. */
  mail: Sent[] = [];
  /** Nodes whose disks stall: their batches stay in flight. */
  readonly stalled = new Set<NodeId>();
  /** Isolated nodes. */
  readonly cut = new Set<NodeId>();
  /** Selects the messages to drop. */
  isLost: (sent: Sent) => boolean = () => false;
  /** Observes every message that a replica sends. */
  onSent: (sent: Sent) => void = () => undefined;
  /** Observes every snapshot request. */
  onRequest: (kind: string) => void = () => undefined;
  /** Nodes that are low on disk space, each with its message. */
  readonly lowDisks = new Map<NodeId, string>();
  /** Term stamps for the replicas that are hosted from now on. */
  readonly stamps = new Map<NodeId, TermStampService>();
  readonly members: readonly ReplicaDescriptor[];
  /** Followers that need compacted entries. */
  readonly snapshotsDue: SnapshotDue[] = [];
  /** Nodes whose state databases stall: applied state stays in memory. */
  readonly stateStalled = new Set<NodeId>();
  readonly snapshots = new Map<NodeId, Snapshots>();
  /** How often a leader has asked for leases to be expired or cleaned up. */
  leasesDue = 0;
  /** The replicas that are hosted from now on belong to the child of a split. */
  isChild = false;
  takeTurn: TakeSchedulerTurn = () => undefined;
  readonly #limits: Partial<Limits>;
  readonly #rangeSlots = new Map<NodeId, RangeQueue>();
  readonly #snapshotLimits: SnapshotLimits;
  readonly #timers = new Set<{ readonly at: number; readonly callback: () => void }>();
  #startCount = 1;
  readonly #dirty = new Set<NodeId>();

  constructor(names: readonly string[], { limits = {}, snapshots = {} }: WorldOptions = {}) {
    this.#limits = limits;
    this.#snapshotLimits = {
      ...defaults.snapshots,
      pauseFactor: 0,
      bytesPerSecondMax: defaults.placement.moveBytesPerSecondMax,
      windowBytesMax: 8 * 1024 * 1024,
      ...snapshots,
    };
    this.members = names.map((name, i) => ({ replicaId: (i + 1) as ReplicaId, nodeId: name as NodeId }));
  }

  static async start(
    names: readonly string[] = ['n1', 'n2', 'n3'],
    limits: Partial<Limits> = {},
    snapshots: Partial<SnapshotLimits> = {},
    storageOf?: (nodeId: NodeId) => Partial<MemoryStorageOptions>,
  ): Promise<World> {
    const world = new World(names, { limits, snapshots });
    for (const { nodeId } of world.members) {
      world.storages.set(
        nodeId,
        await openMemoryStorage({
          automatic: false,
          after: (delayMs, run) => world.clock.after(delayMs, run),
          ...storageOf?.(nodeId),
        }),
      );
      world.host(nodeId);
    }
    return world;
  }

  readonly clock: Clock = {
    monotonicMs: () => this.now,
    wallMs: () => 1_000_000 + this.now,
    after: (delayMs, callback) => {
      const timer = { at: this.now + delayMs, callback };
      this.#timers.add(timer);
      return () => this.#timers.delete(timer);
    },
  };

  /** Occupies all of a node's slots for range reads, until the returned function is called. */
  takeRangeSlots(nodeId: string): () => void {
    const queue = this.#rangeSlots.get(nodeId as NodeId)!;
    const read = { account: { owner: '', client: 'other', connection: '' }, keys: 1, giveUpAt: Infinity };
    const slots: RangeSlot[] = [];
    for (let slot = queue.maybeTake(read); slot !== undefined; slot = queue.maybeTake(read)) slots.push(slot);
    return () => slots.forEach((slot) => slot.release(read.keys));
  }

  /** `replicaId` replaces the initial member's id, as after a rejoin. */
  host(nodeId: NodeId, limits: Partial<Limits> = this.#limits, replicaId?: number): Replica {
    const founder = this.members.find((member) => member.nodeId === nodeId) as ReplicaDescriptor;
    const self = { nodeId, replicaId: (replicaId ?? founder.replicaId) as ReplicaId };
    const snapshots = this.#snapshotsOf(nodeId);
    const wake = (): void => queueMicrotask(() => rangeSlots.turn(false));
    const rangeSlots = new RangeQueue({
      clock: this.clock,
      pace: new Pace({ clock: this.clock, schedule: queueMicrotask }),
      threads: 8,
      wake,
      onProgress: () => undefined,
    });
    this.#rangeSlots.set(nodeId, rangeSlots);
    const replica = new Replica({
      writes: { add: ({ start }) => start({ suspend: ignore, resume: ignore, end: ignore }) },
      diskWaitMs: () => 0,
      rangeSlots,
      takeSchedulerTurn: (cost, request) => this.takeTurn(cost, request),
      partition,
      epoch: 1,
      isChild: this.isChild,
      self,
      members: this.members,
      storage: this.storages.get(nodeId) as MemoryStorage,
      transport: {
        send: (to, _partition, message) => this.#sent({ from: nodeId, to, message }),
        connected: () => true,
        roundTripMs: () => 0,
      },
      clock: this.clock,
      random: () => self.replicaId / 10,
      limits: {
        ...defaults.raft,
        ...defaults.state,
        pendingBytesMax: defaults.storage.pendingBytesMax,
        commandBytesMax: defaults.limits.commandBytesMax,
        replayedBytesMax: defaults.snapshots.chunkBytes,
        limitFactor: 1,
        // Most tests expect one entry per write. Tests of batching enable it themselves.
        joinedBytesMax: 0,
        ...limits,
      },
      campaignsFirst: self.replicaId === 1,
      wake: () => void this.#dirty.add(nodeId),
      onLeader: (hint) => {
        this.leaders.set(nodeId, hint);
        if (hint?.nodeId !== nodeId) snapshots.sender.cancelPartition(partition);
      },
      onSnapshotDue: (due) => {
        this.snapshotsDue.push(due);
        snapshots.sender.send(due, () => this.replicas.get(nodeId)?.snapshotEnded(due.to.replicaId));
      },
      watchedBy: () => undefined,
      catchUps: {
        space: () => ({ budgetBytes: Infinity, lagBytesMax: Infinity, diskBytesMax: Infinity }),
        transferTo: (id, to) => snapshots.sender.progress(id, to),
        onDelayed: () => undefined,
        onOutrun: () => undefined,
      },
      pinnedIndex: () => snapshots.sender.pinnedIndex(partition),
      lowDisks: this.lowDisks,
      observer: undefined,
      stamps: this.stamps.get(nodeId),
      onTransactionOverdue: () => Promise.resolve(),
      onLockWait: () => undefined,
      onLeasesDue: async () => void (this.leasesDue += 1),
      onFailure: (error) => {
        throw error;
      },
      onRemoved: () => undefined,
    });
    this.replicas.set(nodeId, replica);
    return replica;
  }

  node(name: string): Replica {
    return this.replicas.get(name as NodeId) as Replica;
  }

  storage(name: string): MemoryStorage {
    return this.storages.get(name as NodeId) as MemoryStorage;
  }

  /** Runs until all messages are delivered and all batches are durable. */
  async settle(): Promise<void> {
    while (await this.#turn());
  }

  /** `count` ticks of 50 ms, each settled. */
  async ticks(count: number): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      this.now += 50;
      for (const replica of this.replicas.values()) replica.tick();
      await this.settle();
    }
  }

  /** Advances time by `byMs` and runs timers, without a tick. */
  async advance(byMs: number): Promise<void> {
    this.now += byMs;
    await this.settle();
  }

  /** Kills the process of `name` and its connections. Its disk survives. */
  async kill(name: string): Promise<void> {
    const nodeId = name as NodeId;
    this.replicas.delete(nodeId);
    this.snapshots.delete(nodeId);
    this.leaders.delete(nodeId);
    this.storages.set(nodeId, await this.storage(name).crash({ startCount: (this.#startCount += 1) }));
  }

  /** Ticks until `name` considers itself the leader. */
  async elect(name: string): Promise<Replica> {
    for (let i = 0; i < 100; i += 1) {
      if (this.leaders.get(name as NodeId)?.nodeId === name) return this.node(name);
      await this.ticks(1);
    }
    throw new Error(`${name} was not elected`);
  }

  put(name: string, key: string, value: string, timeoutMs = 1000): Asked {
    return this.propose(name, put(key, value), { timeoutMs });
  }

  propose(
    name: string,
    command: Command,
    { dedup, timeoutMs = 1000 }: { readonly dedup?: Dedup; readonly timeoutMs?: number } = {},
  ): Asked {
    const body = encodeCommand(command, dedup);
    const replica = this.node(name);
    return this.#ask((answer) =>
      replica.submit({ body }, { deadlineAt: this.now + timeoutMs, account: nodeAccount, answer }),
    );
  }

  get(name: string, key: string, timeoutMs = 1000): Asked {
    return this.#ask((answer) =>
      this.node(name).read({ type: 'key', key: Buffer.from(key) }, this.now + timeoutMs, answer),
    );
  }

  range(name: string, range: Partial<KeyRange> = {}, timeoutMs = 1000): Asked {
    const whole = { from: Buffer.alloc(0), to: undefined, reverse: false, limit: 1000, bytesMax: 1e6, keysOnly: false };
    const query = { type: 'range', range: { ...whole, ...range } } as const;
    return this.#ask((answer) => this.node(name).read(query, this.now + timeoutMs, answer));
  }

  read(name: string, query: ReadQuery, timeoutMs = 1000): Asked {
    return this.#ask((answer) => this.node(name).read(query, this.now + timeoutMs, answer));
  }

  /** One snapshot sender and one receiver, connected to the replica as on a node. */
  #snapshotsOf(nodeId: NodeId): Snapshots {
    const storage = this.storages.get(nodeId) as MemoryStorage;
    const { clock } = this;
    const limits = this.#snapshotLimits;
    const ports: Snapshots = {
      sender: new SnapshotSender({
        clock,
        limits,
        request: (to, kind, payload) => this.#request({ from: nodeId, to }, kind, payload),
        roundTripMs: () => undefined,
        openSnapshot: (id) => storage.openSnapshot(id),
        diskSize: () => Promise.resolve(undefined),
        lacks: () => true,
        bootstrapConfiguration: () => encodeConfiguration(bootstrapConfiguration(this.members)),
      }),
      receiver: new SnapshotReceiver({
        clock,
        limits: { ...limits, nameBytesMax: 1024, recordsBytesMax: 2 * 1024 * 1024 },
        storage,
        storageConfig: { compression: false, writeBufferBytes: 0 },
        disk: { refusal: () => this.lowDisks.get(nodeId), received: () => undefined },
        wants: ({ to, term, index }) => this.node(nodeId).wantsSnapshot({ to, term, index }),
        install: (staged) => this.node(nodeId).install(staged),
      }),
    };
    this.snapshots.set(nodeId, ports);
    return ports;
  }

  async #request({ from, to }: Pick<Sent, 'from' | 'to'>, kind: string, payload: unknown): Promise<unknown> {
    const receiver = this.snapshots.get(to)?.receiver;
    if (receiver === undefined || this.cut.has(from) || this.cut.has(to)) throw new Error('not connected');
    this.onRequest(kind);
    return serve(receiver, kind, payload, from);
  }

  #ask(ask: (answer: (outcome: ReplicaOutcome) => void) => void): Asked {
    const asked: Asked = { outcomes: [] };
    ask((outcome) => void asked.outcomes.push(outcome));
    return asked;
  }

  #sent(sent: Sent): void {
    this.onSent(sent);
    if (!this.isLost(sent)) this.mail.push(sent);
  }

  async #turn(): Promise<boolean> {
    const mail = this.mail.filter(({ from, to }) => !this.cut.has(from) && !this.cut.has(to));
    this.mail = [];
    for (const { from, to, message } of mail) this.replicas.get(to)?.receive(from, message);
    const dirty = [...this.#dirty];
    this.#dirty.clear();
    for (const nodeId of dirty) {
      this.replicas.get(nodeId)?.drive();
      this.storages.get(nodeId)?.flush();
    }
    const due = [...this.#timers].filter(({ at }) => at <= this.now);
    for (const timer of due) {
      this.#timers.delete(timer);
      timer.callback();
    }
    let moved = mail.length > 0 || dirty.length > 0 || due.length > 0;
    for (const [nodeId, storage] of this.storages) {
      for (const database of ['log', 'state'] as const) {
        const stalled = database === 'log' ? this.stalled : this.stateStalled;
        if (stalled.has(nodeId) || !storage.hasBatchInFlight(database)) continue;
        await storage.completeBatch(database);
        moved = true;
      }
    }
    // Lets work that waits only for promises, such as a snapshot transfer, continue.
    await new Promise((resolve) => setImmediate(resolve));
    return moved || this.mail.length > 0 || this.#dirty.size > 0;
  }
}

/** The outcomes of a request: none while it waits, and never more than one. */
export interface Asked {
  readonly outcomes: ReplicaOutcome[];
}

interface Snapshots {
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
}

type SnapshotLimits = SnapshotConfig & { readonly bytesPerSecondMax: number };

interface WorldOptions {
  readonly limits?: Partial<Limits>;
  readonly snapshots?: Partial<SnapshotLimits>;
}

type Limits = ConstructorParameters<typeof Replica>[0]['limits'];
