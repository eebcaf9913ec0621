/**
 * A simulated machine, as faults, clients and checkers see it: a disk and clocks that outlive restarts, and the
 * production node. `life-cycle.ts` runs its process, and `startup.ts` builds the node for each start.
 */
import { supportedLevel } from '../../../../src/core/feature-levels.ts';
import { assert } from '../../../../src/base/assert.ts';
import type { PartitionDescriptor } from '../../../../src/cluster/map/descriptors.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { KvOutcome, KvRequest, RequestOptions } from '../../../../src/cluster/routing/requests.ts';
import type { LimitsConfig } from '../../../../src/config/config.ts';
import type { RequestName } from '../../../../src/core/kv/types.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import type { Admin } from '../../../../src/server/service/admin.ts';
import type { ServicePorts } from '../../../../src/server/service/backend.ts';
import type { RequestContext } from '../../../../src/server/service/context.ts';
import { KvService, type WatchRequest } from '../../../../src/server/service/kv-service.ts';
import type { Refusal } from '../../../../src/server/service/refusal.ts';
import type { BackupBackend } from '../../../../src/server/service/backup/backup-service.ts';
import type { Services } from '../../../../src/server/service/services.ts';
import type { ComposedNode } from '../../../../src/server/node/composition.ts';
import type { IdentityStore } from '../../../../src/core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { WatchOutcome } from '../../../../src/server/service/watch/hub.ts';
import type { Replica } from '../../../../src/cluster/replica/replica.ts';
import type { SimDisk } from './disk.ts';
import type { IncomingRequest } from './machine/machine.ts';
import { replicaKeys } from './observed-storage.ts';
import { SimClock, type ClockSetting } from './sim-clock.ts';
import type { StepFaults } from './steps.ts';
import { counted, LifeCycle, type NodeState, type Start, type SimNodeOptions } from './life-cycle.ts';
import { bootstrapGroups, startUp, type StartHooks } from './startup.ts';

export class SimNode {
  readonly nodeId: NodeId;
  readonly clock: ClockSetting;
  readonly disk: SimDisk;
  readonly startHooks: StartHooks[] = [];
  readonly #options: SimNodeOptions;
  readonly #life: LifeCycle;
  /** The feature level of the build that the next start runs. */
  supportedLevel = supportedLevel;

  constructor(options: SimNodeOptions) {
    const { world, nodeId, disk, clock } = options;
    this.#options = options;
    this.nodeId = nodeId;
    this.disk = disk;
    this.clock = clock;
    const life: LifeCycle = new LifeCycle(options, (start, joins) =>
      startUp({ ...options, joins, simNode: this, life, start }),
    );
    life.keys = replicaKeys(nodeId, bootstrapGroups(world.map));
    this.#life = life;
  }

  get starts(): number {
    return this.#life.starts;
  }

  state(): NodeState {
    return this.#life.state;
  }

  isPaused(): boolean {
    return this.#life.paused;
  }

  /** How often the node has been paused. */
  pauses(): number {
    return this.#life.pauses;
  }

  /** Reads the machine's wall clock, whether or not the node runs. */
  wallMs(): number {
    const clock =
      this.servicePorts()?.clock ?? new SimClock(this.#options.world.scheduler, this.clock, () => undefined);
    return clock.wallMs();
  }

  /** The accessors return undefined unless the node is up. A paused node accepts requests, but does not respond. */
  admin(): Admin | undefined {
    return this.#up()?.node?.admin;
  }

  readings(): ReturnType<ComposedNode['readings']> | undefined {
    return this.#up()?.node?.readings();
  }

  activeLevel(): number | undefined {
    return this.servicePorts()?.backend.activeLevel();
  }

  kv(): KvService | undefined {
    return this.#up()?.node?.kv;
  }

  services(): Services | undefined {
    return this.#up()?.node?.services;
  }

  keyChanges(): ComposedNode['keyChanges'] | undefined {
    return this.#up()?.node?.keyChanges;
  }

  backups(): BackupBackend | undefined {
    return this.#up()?.node?.backups;
  }

  /** Each start has its own. */
  servicePorts(): ServicePorts | undefined {
    return this.#up()?.node?.servicePorts;
  }

  map(): PartitionMap | undefined {
    return this.#up()?.node?.map;
  }

  identity(): IdentityStore | undefined {
    return this.#up()?.identity;
  }

  /** Whether it is up, and has formed or joined a cluster. */
  isMember(): boolean {
    return this.identity()?.identity().formation.phase === 'formed';
  }

  /** The HTTP addresses at which the node asks to join. Empty unless it is waiting for that. */
  joinAddresses(): readonly string[] {
    return (this.#life.state === 'starting' ? this.#life.current.joinAddresses : undefined) ?? [];
  }

  /** Runs `event` on this node: now, when its pause ends, or never if its process dies first. */
  run(event: () => void): void {
    this.#life.guarded(this.#life.current, event);
  }

  /** Like `run`, after `delayMs`. */
  runLater(delayMs: number, event: () => void): void {
    const start = this.#life.current;
    const { scheduler } = this.#options.world;
    scheduler.after(delayMs, () =>
      this.#life.guarded(start, () => {
        scheduler.maySettlePromises();
        event();
      }),
    );
  }

  /** Takes a client's request, as the HTTP server does. The node must be up. */
  receive(request: IncomingRequest): void {
    const { node, machine } = this.#life.current;
    assert(node !== undefined && machine !== undefined, 'requests go only to a node that is up');
    machine.receive(request, node.services.scheduler.requests);
  }

  /** See `Machine`. */
  busyMs(): number {
    return this.#life.current.machine?.busyMs() ?? 0;
  }

  stepFaults(): StepFaults | undefined {
    return this.#options.world.stepFaults;
  }

  /** Calls `ended` when the current process ends. Returns a function that unsubscribes. */
  onEnd(ended: () => void): () => void {
    return this.#life.onEnd(ended);
  }

  /** Describes the value of `key` in this node's replica. Undefined if the node has no replica or is not up. */
  holds(partition: PartitionDescriptor, key: Buffer): string | undefined {
    if (this.#life.state !== 'up' || !this.#life.keys.has(partition.id)) return undefined;
    const start = this.#life.current;
    try {
      const record = start.storage?.state(partition.id).get(key);
      return record === undefined
        ? 'nothing'
        : `${Buffer.from(record.value).toString()} of revision ${record.revision}`;
    } catch (error) {
      this.#life.failed(start, error);
      return undefined;
    }
  }

  /** The log time of an idempotency record in this node's replica, which must be up. */
  recordTime(partition: PartitionId, name: RequestName): number | undefined {
    const start = this.#life.current;
    try {
      return start.storage?.state(partition).remembered(name)?.at;
    } catch (error) {
      this.#life.failed(start, error);
      return undefined;
    }
  }

  leads(partition: PartitionDescriptor): boolean {
    const key = Buffer.from(this.#options.world.keyIn(partition.id));
    return this.admin()?.locate(key).leader === this.nodeId;
  }

  /** With `joins`, a node that belongs to no cluster waits to join. */
  start(joins = this.#options.joins): void {
    this.#life.start(joins);
  }

  kill(): void {
    this.#life.kill();
  }

  /** As on SIGTERM: transfers its leaderships, responds to waiting requests, and closes. */
  shutDown(): void {
    this.#life.shutDown();
  }

  /** Stops all output, as when the node finds its disk corrupt. It stays up. */
  halt(): void {
    this.#life.current.node?.halt();
  }

  cutPower(): void {
    this.#life.cutPower();
  }

  wipe(): void {
    this.#life.wipe();
  }

  pause(): void {
    this.#life.pause();
  }

  resume(): void {
    this.#life.resume();
  }

  /** Sends a request straight to the router, for tests of the layers below the service. */
  execute(request: KvRequest, options: RequestOptions): Promise<KvOutcome> {
    const start = this.#life.current;
    assert(start.node !== undefined, 'requests go only to a node that is up');
    return counted(start, start.node.servicePorts.backend.execute(request, options));
  }

  /** This node's replica of a partition, while the node is up. */
  replica(partition: PartitionId): Replica | undefined {
    return this.#up()?.node?.replica(partition);
  }

  /** Whether the node has a replica, even while it is down. One whose deletion has begun does not count. */
  stores(partition: PartitionId): boolean {
    return this.#life.keys.has(partition);
  }

  /** Asks this node to transfer a leadership, without waiting for the result. Returns false if it is not up. */
  transferLeadership(partition: PartitionId, to: NodeId, timeoutMs: number): boolean {
    const start = this.#life.current;
    const admin = this.admin();
    if (admin === undefined) return false;
    this.run(() => {
      const moved = admin.transferLeadership(partition, to, admin.nowMs() + timeoutMs);
      counted(start, moved).catch((error: unknown) => {
        if (!start.over) this.#life.failed(start, error);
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
    this.#life.current.requests += 1;
    this.#options.world.scheduler.maySettlePromises();
    return kv.watch(request, context);
  }

  /** Counts `work` as a request in flight, during which every event may settle promises. */
  counted<T>(work: Promise<T>): Promise<T> {
    return counted(this.#life.current, work);
  }

  #up(): Start | undefined {
    return this.#life.state === 'up' ? this.#life.current : undefined;
  }
}
