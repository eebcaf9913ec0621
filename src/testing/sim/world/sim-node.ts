/** A simulated machine: a disk and clocks that outlive restarts, and the production node from `composeNode`. */
import { supportedLevel } from '../../../base/feature-levels.ts';
import { assert } from '../../../base/assert.ts';
import type { PartitionDescriptor } from '../../../cluster/map/descriptors.ts';
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { KvOutcome, KvRequest, RequestOptions } from '../../../cluster/routing/requests.ts';
import type { LimitsConfig } from '../../../config/config.ts';
import type { RequestName } from '../../../core/kv/types.ts';
import { allowAll } from '../../../server/service/access.ts';
import type { Admin } from '../../../server/service/admin.ts';
import type { ServicePorts } from '../../../server/service/backend.ts';
import type { RequestContext } from '../../../server/service/context.ts';
import { KvService, type WatchRequest } from '../../../server/service/kv-service.ts';
import type { Refusal } from '../../../server/service/refusal.ts';
import type { BackupBackend } from '../../../server/service/backup/backup-service.ts';
import type { Services } from '../../../server/service/services.ts';
import {
  composeNode,
  EmptiedDirectory,
  type ComposedNode,
  type NodeParts,
  type NodeTransport,
  type TransportBinding,
} from '../../../server/node/composition.ts';
import { awaitAdmission } from '../../../server/node/lifecycle/join-phase.ts';
import { addressesOfOthers } from '../../../server/node/quarantine/quarantined-directory.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Storage } from '../../../core/ports/storage.ts';
import type { TransportHandlers } from '../../../core/ports/transport.ts';
import type { WatchOutcome } from '../../../server/service/watch/hub.ts';
import type { Replica } from '../../../cluster/replica/replica.ts';
import { StorageCorruption } from '../../../storage/corruption.ts';
import { openNodeStorage } from '../../../storage/node-storage.ts';
import type { SimDisk } from './disk.ts';
import { HeldAdmission, type Place } from './holds.ts';
import { instantMachine, turnMs, type IncomingRequest, type Machine } from './machine/machine.ts';
import { poolThreads } from './machine/processor.ts';
import { timedMachine } from './machine/timed-machine.ts';
import { observedStorage, replicaKeys, type ReplicaKeys } from './observed-storage.ts';
import { observedTransport } from './observed-transport.ts';
import type { Random } from '../random.ts';
import { SimClock, type ClockSetting } from './sim-clock.ts';
import { disturbedHandlers, type StepFaults } from './steps.ts';
import type { World } from './world.ts';

export type NodeState = 'down' | 'starting' | 'up' | 'quarantined';

export interface SimNodeOptions {
  readonly world: World;
  readonly nodeId: NodeId;
  readonly number: number;
  readonly disk: SimDisk;
  readonly random: Random;
  readonly clock: ClockSetting;
  /** It is not an initial member, so it waits to be admitted. */
  readonly joins: boolean;
  /** Whether the disk was corrupted on purpose, so that the node is right to report it. */
  readonly corruptionExpected: () => boolean;
  /** The node stopped by itself because its disk failed. */
  readonly onStopped: () => void;
}

/** Lets a protocol take part in each start of a node. */
export interface StartHooks {
  /** Returns the ports and settings to replace. */
  parts?(parts: NodeParts): Partial<NodeParts>;
  /** Called before the node takes its first request. */
  composed?(node: ComposedNode): void;
}

/** One lifetime of the node's process. */
interface Start {
  over: boolean;
  node: ComposedNode | undefined;
  closing: boolean;
  storage: Storage | undefined;
  identity?: IdentityStore;
  machine?: Machine;
  /** Set once the node has asked to join. */
  joinAddresses?: readonly string[];
  /** Whether startup has finished, after which only requests create promises. */
  settled: boolean;
  /** Client and peer requests in flight. */
  requests: number;
}

export class SimNode {
  readonly nodeId: NodeId;
  readonly clock: ClockSetting;
  readonly disk: SimDisk;
  readonly startHooks: StartHooks[] = [];
  readonly #options: SimNodeOptions;
  #keys: ReplicaKeys;
  #state: NodeState = 'down';
  #start: Start = {
    over: true,
    node: undefined,
    closing: false,
    storage: undefined,
    settled: true,
    requests: 0,
  };
  /** Its disk was wiped at least once. */
  #wiped = false;
  #paused = false;
  #pauses = 0;
  #backlog: (() => void)[] = [];
  #endListeners = new Set<() => void>();
  starts = 0;
  /** The feature level of the build that the next start runs. */
  supportedLevel = supportedLevel;

  constructor(options: SimNodeOptions) {
    const { world, nodeId, disk, clock } = options;
    this.#options = options;
    this.nodeId = nodeId;
    this.disk = disk;
    this.clock = clock;
    this.#keys = replicaKeys(nodeId, bootstrapGroups(world.map));
  }

  state(): NodeState {
    return this.#state;
  }

  isPaused(): boolean {
    return this.#paused;
  }

  /** How often the node has been paused. */
  pauses(): number {
    return this.#pauses;
  }

  /** Reads the machine's wall clock, whether or not the node runs. */
  wallMs(): number {
    const clock =
      this.servicePorts()?.clock ?? new SimClock(this.#options.world.scheduler, this.clock, () => undefined);
    return clock.wallMs();
  }

  /** The accessors return undefined unless the node is up. A paused node accepts requests, but does not respond. */
  admin(): Admin | undefined {
    return this.#state === 'up' ? this.#start.node?.admin : undefined;
  }

  readings(): ReturnType<ComposedNode['readings']> | undefined {
    return this.#state === 'up' ? this.#start.node?.readings() : undefined;
  }

  activeLevel(): number | undefined {
    return this.servicePorts()?.backend.activeLevel();
  }

  kv(): KvService | undefined {
    return this.#state === 'up' ? this.#start.node?.kv : undefined;
  }

  services(): Services | undefined {
    return this.#state === 'up' ? this.#start.node?.services : undefined;
  }

  keyChanges(): ComposedNode['keyChanges'] | undefined {
    return this.#state === 'up' ? this.#start.node?.keyChanges : undefined;
  }

  backups(): BackupBackend | undefined {
    return this.#state === 'up' ? this.#start.node?.backups : undefined;
  }

  /** Each start has its own. */
  servicePorts(): ServicePorts | undefined {
    return this.#state === 'up' ? this.#start.node?.servicePorts : undefined;
  }

  map(): PartitionMap | undefined {
    return this.#state === 'up' ? this.#start.node?.map : undefined;
  }

  identity(): IdentityStore | undefined {
    return this.#state === 'up' ? this.#start.identity : undefined;
  }

  /** Whether it is up, and has formed or joined a cluster. */
  isMember(): boolean {
    return this.identity()?.identity().formation.phase === 'formed';
  }

  /** The HTTP addresses at which the node asks to be admitted. Empty unless it is waiting for that. */
  joinAddresses(): readonly string[] {
    return (this.#state === 'starting' ? this.#start.joinAddresses : undefined) ?? [];
  }

  /** Runs `event` on this node: now, when its pause ends, or never if its process dies first. */
  run(event: () => void): void {
    this.#guarded(this.#start, event);
  }

  /** Like `run`, after `delayMs`. */
  runLater(delayMs: number, event: () => void): void {
    const start = this.#start;
    const { scheduler } = this.#options.world;
    scheduler.after(delayMs, () =>
      this.#guarded(start, () => {
        scheduler.maySettlePromises();
        event();
      }),
    );
  }

  /** Takes a client's request, as the HTTP server does. The node must be up. */
  receive(request: IncomingRequest): void {
    const { node, machine } = this.#start;
    assert(node !== undefined && machine !== undefined, 'requests go only to a node that is up');
    machine.receive(request, node.services.scheduler.requests);
  }

  /** See `Machine`. */
  busyMs(): number {
    return this.#start.machine?.busyMs() ?? 0;
  }

  stepFaults(): StepFaults | undefined {
    return this.#options.world.stepFaults;
  }

  /** Calls `ended` when the current process ends. Returns a function that unsubscribes. */
  onEnd(ended: () => void): () => void {
    const listeners = this.#endListeners;
    listeners.add(ended);
    return () => void listeners.delete(ended);
  }

  /** Describes the value of `key` in this node's replica. Undefined if the node has no replica or is not up. */
  holds(partition: PartitionDescriptor, key: Buffer): string | undefined {
    if (this.#state !== 'up' || !this.#keys.has(partition.id)) return undefined;
    const start = this.#start;
    try {
      const record = start.storage?.state(partition.id).get(key);
      return record === undefined
        ? 'nothing'
        : `${Buffer.from(record.value).toString()} of revision ${record.revision}`;
    } catch (error) {
      this.#failed(start, error);
      return undefined;
    }
  }

  /** The log time of an idempotency record in this node's replica, which must be up. */
  recordTime(partition: PartitionId, name: RequestName): number | undefined {
    const start = this.#start;
    try {
      return start.storage?.state(partition).remembered(name)?.at;
    } catch (error) {
      this.#failed(start, error);
      return undefined;
    }
  }

  leads(partition: PartitionDescriptor): boolean {
    const key = Buffer.from(this.#options.world.keyIn(partition.id));
    return this.admin()?.locate(key).leader === this.nodeId;
  }

  /** With `joins`, a node that belongs to no cluster waits to be admitted. */
  start(joins = this.#options.joins): void {
    if (this.#state !== 'down') return;
    this.#state = 'starting';
    this.starts += 1;
    const start: Start = {
      over: false,
      node: undefined,
      closing: false,
      storage: undefined,
      settled: false,
      requests: 0,
    };
    this.#start = start;
    this.#note('starts');
    this.#options.world.scheduler.maySettlePromises();
    this.#open(start, joins).catch((error: unknown) => {
      if (!start.over) this.#failed(start, error);
    });
  }

  kill(): void {
    if (!this.#end('is killed')) return;
    this.disk.kill();
  }

  /** As on SIGTERM: transfers its leaderships, responds to waiting requests, and closes. */
  shutDown(): void {
    const start = this.#start;
    const { node, storage } = start;
    if (node === undefined || storage === undefined || this.#state !== 'up' || start.closing) return;
    start.closing = true;
    this.#note('shuts down');
    start.requests += 1;
    const closed = async (): Promise<void> => {
      await node.handOver();
      await node.close();
      await storage.close();
    };
    this.#options.world.scheduler.maySettlePromises();
    closed().then(
      () => {
        if (start.over) return;
        this.#end('has shut down');
        this.disk.kill();
      },
      (error: unknown) => {
        if (!start.over) this.#failed(start, error);
      },
    );
  }

  /** Stops all output, as when the node finds its disk corrupt. It stays up. */
  halt(): void {
    this.#start.node?.halt();
  }

  cutPower(): void {
    if (!this.#end('loses its power')) return;
    this.disk.cutPower();
  }

  wipe(): void {
    this.kill();
    this.disk.wipe();
    this.#wiped = true;
    this.#options.world.raftChecker.wiped(this.nodeId);
    this.#note('has lost all that it had stored');
  }

  pause(): void {
    if (this.#state === 'up' || this.#state === 'starting') {
      this.#paused = true;
      this.#pauses += 1;
      const pause = this.#pauses;
      const { scheduler, network, config } = this.#options.world;
      scheduler.after(config.transport.silenceTimeoutMs, () => {
        if (this.#paused && this.#pauses === pause) network.freeze(this.nodeId);
      });
      this.#note('is paused');
    }
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#options.world.network.thaw(this.nodeId);
    this.#note('goes on');
    const backlog = this.#backlog;
    this.#backlog = [];
    this.#options.world.scheduler.maySettlePromises();
    for (const event of backlog) event();
  }

  async #open(start: Start, joins: boolean): Promise<void> {
    const { world, nodeId, number, random } = this.#options;
    const { scheduler, network, config } = world;
    const deliver = (event: () => void): void => this.#guarded(start, event);
    const machine = (world.isTimed === true ? timedMachine : instantMachine)({
      scheduler,
      setting: this.clock,
      deliver,
    });
    const { clock, schedule, input } = machine;
    start.machine = machine;
    const ended = (): boolean => start.over;
    const onFailure = (error: unknown): void => {
      if (!start.over) this.#failed(start, error);
    };
    const { databases, highWater, identity } = this.disk.open(input);
    const level = this.supportedLevel;
    const heldMs = (place: Place): number => world.holds?.leftMs(nodeId, place) ?? 0;
    const admission = new HeldAdmission({ limits: config.limits, now: () => clock.monotonicMs() }, heldMs);
    const storage = await openNodeStorage({
      databases: { log: machine.database(databases.log), state: machine.database(databases.state) },
      highWater,
      config: config.storage,
      incarnation: identity.identity().incarnation,
      after: (delayMs, callback) => clock.after(delayMs, callback),
      afterTurn: schedule,
      snapshotResumeMs: config.snapshots.resumeMs,
      prefetch: world.prefetch?.(clock, () => heldMs('reads')),
      onFailure,
      meter: {
        batchBegun: (database) => (database === 'log' ? admission.flushBegun() : (): void => undefined),
      },
    });
    if (ended()) return;
    const isMember = (): boolean => identity.identity().formation.phase === 'formed';
    this.#keys = new Map();
    const logger = world.trace.logger(nodeId);
    const startTransport = (given: TransportBinding): Promise<NodeTransport> => {
      const handlers = disturbedHandlers(this, this.#countedHandlers(start, machine.handlers(given.handlers)));
      const endpoint = { nodeId, number, clock, deliver: input, binding: { ...given, handlers } };
      const wrap = (transport: NodeTransport): NodeTransport =>
        observedTransport(machine.transport(transport), {
          nodeId,
          raftChecker: world.raftChecker,
          keyOf: (partition) => this.#keys.get(partition),
          replica: (partition) => this.replica(partition),
        });
      if (world.sockets === undefined) return Promise.resolve(wrap(network.attach(endpoint)));
      return world.sockets.attach(endpoint, logger).then(wrap);
    };
    if (joins && !isMember()) {
      const configured = addressesOfOthers({ config: { ...config, nodeId }, identity, joinAt: undefined });
      await awaitAdmission({
        config,
        supportedLevel: level,
        identity,
        storage,
        disk: this.disk.space,
        startTransport,
        clock,
        logger,
        onListening: () => {
          start.joinAddresses = configured;
          return Promise.resolve(this.#note('waits to be let in'));
        },
        onAnnounced: (announced) => (start.joinAddresses = [...configured, ...announced]),
      });
      if (ended()) return;
    }
    // A wiped initial member hosts nothing until it is readmitted, and thereby learns that its replicas are dead.
    if (!this.#wiped || isMember()) this.#startReplicas(storage);
    const parts: NodeParts = {
      config: { ...config, nodeId },
      logger,
      clock,
      random: random.next,
      schedule,
      supportedLevel: level,
      identity,
      storage: machine.storage(observedStorage(storage, world, { nodeId, disk: this.disk }, this.#keys)),
      disk: this.disk.space,
      admission,
      threads: poolThreads,
      startTransport,
      ...(world.announces === true && { advertised: { http: `http://${nodeId}:1`, peer: `${nodeId}:1` } }),
      keepsBootstrapPlacement: world.keepsBootstrapPlacement,
      drawClusterId: () => random.hex(32),
      onFailure,
      quarantineStore: this.disk.quarantine,
      onReplicaQuarantined: (partition, reason) => {
        // A promise callback can outlive a killed process, and then reads data that is gone.
        if (ended()) return;
        this.#note(`in doubt: ${reason}`);
        const key = this.#keys.get(partition);
        if (key !== undefined) world.raftChecker.quarantined(key);
        // On a disk that was corrupted on purpose, a failed read may be the cause, and not a digest mismatch.
        if (!this.#options.corruptionExpected()) world.digests.reported(nodeId, partition, reason);
      },
    };
    const node = await composeNode(this.startHooks.reduce((all, hooks) => ({ ...all, ...hooks.parts?.(all) }), parts));
    if (ended()) return;
    for (const hooks of this.startHooks) hooks.composed?.(node);
    start.node = node;
    start.storage = storage;
    start.identity = identity;
    void node.ready.then(() => {
      start.settled = true;
    });
    this.#state = 'up';
    this.#note('is up');
  }

  /** Reports the stored replicas to the checker. A new replica that never reached the disk no longer exists. */
  #startReplicas(storage: Storage): void {
    const { world, nodeId } = this.#options;
    this.#keys = replicaKeys(nodeId, bootstrapGroups(world.map), storage);
    world.raftChecker.opened(nodeId, this.#keys);
    for (const [partition, key] of this.#keys) {
      world.raftChecker.started(
        key,
        { ...storage.group(partition), log: storage.log(partition) },
        this.#options.corruptionExpected(),
      );
    }
  }

  /** Sends a request straight to the router, for tests of the layers below the service. */
  execute(request: KvRequest, options: RequestOptions): Promise<KvOutcome> {
    const start = this.#start;
    assert(start.node !== undefined, 'requests go only to a node that is up');
    return this.#counted(start, start.node.servicePorts.backend.execute(request, options));
  }

  /** This node's replica of a partition, while the node is up. */
  replica(partition: PartitionId): Replica | undefined {
    return this.#state === 'up' ? this.#start.node?.replica(partition) : undefined;
  }

  /** Asks this node to transfer a leadership, without waiting for the result. Returns false if it is not up. */
  transferLeadership(partition: PartitionId, to: NodeId, timeoutMs: number): boolean {
    const start = this.#start;
    const admin = this.admin();
    if (admin === undefined) return false;
    this.run(() => {
      const moved = admin.transferLeadership(partition, to, admin.nowMs() + timeoutMs);
      this.#counted(start, moved).catch((error: unknown) => {
        if (!start.over) this.#failed(start, error);
      });
    });
    return true;
  }

  /** Undefined if the node is not up. For the rest of this start, every event may settle promises. */
  async watch(
    request: WatchRequest,
    context: RequestContext,
    limits?: Partial<LimitsConfig>,
  ): Promise<WatchOutcome | Refusal | undefined> {
    const ports = this.servicePorts();
    const kv =
      ports && limits ? new KvService({ ...ports, limits: { ...ports.limits, ...limits } }, allowAll) : this.kv();
    if (kv === undefined) return undefined;
    this.#start.requests += 1;
    this.#options.world.scheduler.maySettlePromises();
    return kv.watch(request, context);
  }

  /** Counts `work` as a request in flight, during which every event may settle promises. */
  counted<T>(work: Promise<T>): Promise<T> {
    return this.#counted(this.#start, work);
  }

  #countedHandlers(start: Start, handlers: TransportHandlers): TransportHandlers {
    return {
      ...handlers,
      onRequest: (from, kind, payload, lane) => {
        // Polls outlive the call that opens them.
        if (kind === 'watch.poll') start.requests += 1;
        return this.#counted(start, handlers.onRequest(from, kind, payload, lane));
      },
    };
  }

  async #counted<T>(start: Start, work: Promise<T>): Promise<T> {
    start.requests += 1;
    try {
      return await work;
    } finally {
      start.requests -= 1;
    }
  }

  #guarded(start: Start, event: () => void): void {
    if (start.over) return;
    if (this.#paused) {
      this.#backlog.push(() => this.#guarded(start, event));
      return;
    }
    try {
      event();
    } catch (error) {
      this.#failed(start, error);
    }
    if (start.requests > 0 || !start.settled) this.#options.world.scheduler.maySettlePromises();
  }

  /** Handles a fatal error of the node. It is expected if the disk failed or was corrupted, and a bug otherwise. */
  #failed(start: Start, error: unknown): void {
    const { world, onStopped } = this.#options;
    if (error instanceof StorageCorruption && this.#options.corruptionExpected()) {
      this.#end(`is in doubt: ${error.message}`);
      this.disk.kill();
      this.#state = 'quarantined';
      return;
    }
    if (error instanceof EmptiedDirectory && this.#wiped) {
      this.#end(`stops: ${error.message}`);
      this.disk.kill();
      world.scheduler.after(turnMs, () => this.start(true));
      return;
    }
    if (isDiskError(error)) {
      this.#end(`stops: ${error.message}`);
      this.disk.kill();
      onStopped();
      return;
    }
    start.over = true;
    world.violated(error);
  }

  #end(what: string): boolean {
    if (this.#start.over) return false;
    const { world } = this.#options;
    this.#note(what);
    this.#start.over = true;
    this.#state = 'down';
    this.#paused = false;
    this.#backlog = [];
    world.network.thaw(this.nodeId);
    world.network.detach(this.nodeId);
    world.sockets?.detach(this.nodeId);
    for (const key of this.#keys.values()) world.raftChecker.crashed(key);
    const listeners = this.#endListeners;
    this.#endListeners = new Set();
    for (const ended of listeners) ended();
    return true;
  }

  #note(what: string): void {
    const { trace } = this.#options.world;
    trace.text(what);
    trace.mix(this.#options.number);
    trace.note(() => `${this.nodeId} ${what}`);
  }
}

function bootstrapGroups({ metadata, partitions }: World['map']): readonly PartitionDescriptor[] {
  return [metadata, ...partitions.filter(({ parent }) => parent === undefined)];
}

function isDiskError(error: unknown): error is Error {
  return error instanceof Error && 'code' in error && (error.code === 'EIO' || error.code === 'ENOSPC');
}
