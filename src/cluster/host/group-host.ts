/**
 * Runs all Raft groups of a node. A node may host hundreds, so they share what would otherwise cost each a timer, a
 * socket write or an fsync. This file builds the shared parts, and dispatches the messages of peers.
 *
 * Work reaches a replica in three ways: as a request through `HostedReplicas`, as a Raft message through this host, or as
 * a tick of the one `Ticker`. Input wakes the replica. Once per event loop turn, `DriveLoop` drives every replica that
 * was woken, and then flushes their messages and log writes together.
 *
 * The other parts each answer one question:
 *
 * - Which replicas run here? `ReplicaLifecycle` decides, `ReplicaFactory` builds them, and `RemovedReplicas` deletes them.
 * - Who gets the node's capacity? `Scheduler` shares it among callers, and `LogBudget` bounds the sum of all logs.
 * - Should this node lead? `LeaderFitness` and `OwnLeaderships` keep leaders off a node with bad links.
 * - What does corruption cost? `QuarantinePolicy` gives up either one replica or the whole node.
 * - How do replicas catch up, and are they equal? `SnapshotHost` sends snapshots, and `DigestHost` compares states.
 */
import { farthestMs } from '../map/distance.ts';
import type { Logger } from '../../base/logger.ts';
import type { ReplicaStatus } from '../admin/status-types.ts';
import type { LiveMap } from '../map/live-map.ts';
import type { UnlinkedByPeer } from '../fitness/bad-links.ts';
import { LeaderFitness } from '../fitness/leader-fitness.ts';
import { keepsLeadersTogether } from '../controller/leaders/leader-host.ts';
import { preferredNodes } from '../controller/leaders/leader-zones.ts';
import type { Config } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { ScrubReadings, SnapshotReadings } from '../../core/ports/meters.ts';
import type { QuarantineStore, Storage } from '../../core/ports/storage.ts';
import type { PeerMessage, Transport } from '../../core/ports/transport.ts';
import type { Driven, ReplicaOptions, ReplicaQueues, StateObserver } from '../replica/options.ts';
import type { Replica } from '../replica/replica.ts';
import { Scheduler, type SchedulerReadings } from '../scheduler/scheduler.ts';
import type { WriteAdmission } from '../scheduler/write-admission.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { DigestHost } from '../scrub/digest-host.ts';
import type { NodeSpace } from '../snapshot/node-space.ts';
import { SnapshotHost, type SnapshotHostOptions } from '../snapshot/snapshot-host.ts';
import { spareBytesOf } from '../split/space.ts';
import { handOver } from './hand-over.ts';
import { QuarantinePolicy } from './quarantine-policy.ts';
import { QuarantinedReplicas, type QuarantinedReplicasOptions } from './quarantined-replicas.ts';
import { CatchUpReports } from './catch-up-reports.ts';
import { DriveLoop } from './drive-loop.ts';
import { HostedReplicas } from './hosted-replicas.ts';
import { LedGroups } from './local-groups.ts';
import { LogBudget } from './log-budget.ts';
import { OwnLeaderships } from './own-leaderships.ts';
import { PeerLiveness } from './peer-liveness.ts';
import type { GroupReadiness } from './readiness.ts';
import { RemovedReplicas } from './removed-replicas.ts';
import { ReplicaFactory, type WatchedLogs } from './replica-factory.ts';
import { ReplicaLifecycle } from './replica-lifecycle.ts';
import { ReplicationWatch } from './replication-watch.ts';
import { SpentLoads } from './spent-loads.ts';
import { TermStamps } from '../stamps/term-stamps.ts';
import { Ticker } from './ticker.ts';

export interface GroupHostOptions {
  readonly config: Config;
  readonly replicaLimits: ReplicaOptions['limits'];
  readonly map: LiveMap;
  readonly logHolds?: WatchedLogs;
  readonly nodeId: NodeId;
  /** The node's start counter. */
  readonly startCount: number;
  readonly storage: Storage;
  readonly transport: Transport;
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** See `DriveLoop`. */
  readonly schedule: (turn: () => void) => void;
  readonly logger: Logger;
  readonly quotas: ReplicaOptions['quotas'];
  readonly onLeasesDue: ReplicaOptions['onLeasesDue'];
  readonly onTransactionOverdue: ReplicaOptions['onTransactionOverdue'];
  /** Stops the node. */
  readonly onFailure: (error: unknown) => void;
  /** The durable record of quarantined replicas. */
  readonly quarantineStore: QuarantineStore;
  /** Called for each replica that is quarantined from now on. */
  readonly onReplicaQuarantined?: ((partition: PartitionId, reason: string) => void) | undefined;
  readonly disks: SnapshotHostOptions['disks'] & {
    readonly low: ReplicaOptions['lowDisks'];
    readonly freeBytes: number | undefined;
  };
  readonly admission: WriteAdmission;
  readonly holdWrite?: ReplicaOptions['holdWrite'];
  /** The size of the thread pool. */
  readonly threads: number;
  /** Observes the state of the metadata replica, if this node hosts one. */
  readonly metadata: StateObserver & { dropped(): void };
}

export interface GroupReadings {
  /** All local replicas, including the metadata group's, quarantined ones and those being removed. */
  readonly replicas: readonly ReplicaStatus[];
  /** Summed over all groups. */
  readonly queues: ReplicaQueues;
  readonly electionsStarted: number;
  readonly electionsWon: number;
  /** Writes that wait for admission because the log's disk has stalled. */
  readonly writesStalled: number;
  readonly scheduler: SchedulerReadings;
  /** The writes that have waited for a follower to catch up, and the partitions in which some do now. */
  readonly catchUps: { readonly delayedWrites: number; readonly delayingPartitions: number };
  readonly snapshots: SnapshotReadings;
  readonly scrubs: ScrubReadings;
  /** Requests that had to wait for a key that a transaction had locked. */
  readonly lockWaits: number;
}

export class GroupHost {
  readonly scheduler: Scheduler;
  readonly replicas: HostedReplicas;
  readonly groups: LedGroups;
  readonly peers: PeerLiveness;
  readonly fitness: LeaderFitness;
  readonly readiness: GroupReadiness;
  readonly replication: ReplicationWatch;
  readonly lifecycle: ReplicaLifecycle;
  readonly quarantined: QuarantinedReplicas;
  readonly #options: GroupHostOptions;
  readonly #leaderships: OwnLeaderships;
  readonly #loop: DriveLoop;
  readonly #ticker: Ticker;
  readonly #termStamps: TermStamps;
  readonly #snapshots: SnapshotHost;
  readonly #catchUps: CatchUpReports;
  readonly #digests: DigestHost;
  readonly #removed: RemovedReplicas;
  readonly #factory: ReplicaFactory;
  readonly #policy: QuarantinePolicy;
  #onLeaderChanged: (partition: PartitionId) => void = () => undefined;
  #onSplitStep: (partition: PartitionId) => void = () => undefined;
  #leave: QuarantinedReplicasOptions['leave'] = () =>
    Promise.resolve({ type: 'not_yet', detail: 'the node is starting' });
  #halted = false;

  constructor(options: GroupHostOptions) {
    const { config, map, nodeId, startCount, storage, transport, clock, random, schedule } = options;
    const { disks, logHolds, metadata, logger, onLeasesDue, onTransactionOverdue } = options;
    const replica = (partition: PartitionId): Replica | undefined => this.replicas.replica(partition);
    const replicas = (): readonly Replica[] => this.replicas.all();
    const wake = (driven: Driven): void => this.#loop.wake(driven);
    const isHalted = (): boolean => this.#halted;
    const contain = (error: unknown): boolean => this.#policy.contain(error);
    const onFailure = (error: unknown): void => this.#policy.fail(error);
    this.#options = options;

    // Requests.
    const peers = new PeerLiveness({ nodeId, map, transport });
    this.peers = peers;
    const nextTurn: Driven = { isWaiting: false, drive: () => undefined };
    this.scheduler = new Scheduler({
      ...options,
      pendingBytes: () => storage.pendingBytes(),
      farthestMs: () => farthestMs({ map, transport }),
      wakeWrites: () => wake(nextTurn),
    });
    this.replicas = new HostedReplicas({
      nodeId,
      writes: this.scheduler.writes,
      leaving: peers.leaving,
      willHost: (partition) => this.lifecycle.willHost(partition),
      isHalted,
      onFailure,
    });
    this.groups = new LedGroups(this.replicas, {
      failureOf: (partition, to) => this.#snapshots.failureOf(partition, to),
      progressOf: (partition, to) => this.#snapshots.progressOf(partition, to),
    });

    // Keeping leaders off unfit nodes.
    const unlinkedByPeer = (): UnlinkedByPeer => this.replication.troubles();
    const fitness = new LeaderFitness({ nodeId, map, transport, peers, unlinkedByPeer, clock, logger });
    this.fitness = fitness;
    this.#leaderships = new OwnLeaderships({ ...options, replicas: this.replicas, peers, fitness });

    // Turns and ticks.
    const onTurn = (): void => this.scheduler.turnWrites();
    this.#loop = new DriveLoop({ transport, storage, schedule, onTurn, contain, onFailure });
    const termStamps: TermStamps = new TermStamps({
      startCount,
      transport,
      responseTicksMax: (peer) =>
        config.raft.heartbeatTicks + Math.round((transport.roundTripMs(peer) ?? 0) / config.raft.tickMs),
      wake: () => wake(termStamps),
    });
    this.#termStamps = termStamps;
    const shouldFreeSpace = (): boolean => disks.low.has(nodeId) && peers.areAllConnected();
    const spareBytes = (): number => spareBytesOf(config, disks.freeBytes);
    const logBudget = new LogBudget({ limits: config.raft, logs: replicas, shouldFreeSpace, spareBytes });
    const spentLoads = new SpentLoads(replicas);
    this.#ticker = new Ticker({
      clock,
      limits: config.raft,
      replicas,
      peers,
      termStamps,
      logBudget,
      spentLoads,
      onPause: (ms, isStall) => {
        fitness.paused(ms);
        if (isStall) fitness.ownIncident('stalls', ms);
      },
      everySecond: () => {
        fitness.check();
        this.#leaderships.shedIfUnfit();
      },
      wake,
      contain,
    });

    // Snapshots, scrubbing and quarantine.
    this.#snapshots = new SnapshotHost({ ...options, map: { partition: (id) => map.created(id) }, replica, onFailure });
    const onDiffers = (partition: PartitionId, reason: string): void => this.#policy.diverged(partition, reason);
    this.#digests = new DigestHost({ ...options, replica, replicas, onDiffers, onFailure });
    this.#removed = new RemovedReplicas({ ...options, endSnapshots: (partition) => this.#snapshots.end(partition) });
    this.quarantined = new QuarantinedReplicas({
      ...options,
      replicasInDoubtMax: config.storage.replicasInDoubtMax,
      limits: config.placement,
      leave: (request, deadlineAt) => this.#leave(request, deadlineAt),
      isDead: (partition, replicaId) => this.#removed.isDead(partition, replicaId),
      destroy: (removed, gone) => this.#removed.destroy(removed, gone),
    });
    this.#policy = new QuarantinePolicy({
      ...options,
      peers,
      quarantined: this.quarantined,
      replica,
      evict: (corrupt, reason) => this.lifecycle.evict(corrupt, reason),
      isHalted,
    });

    // Creating and ending replicas.
    this.#catchUps = new CatchUpReports(clock, logger);
    this.#factory = new ReplicaFactory({
      nodeId,
      limits: options.replicaLimits,
      firstLeader: keepsLeadersTogether(map, config.placement.leaders) ? map.metadata.preferredLeader : undefined,
      shared: {
        storage,
        transport,
        farthestMs: () => farthestMs({ map, transport }),
        clock,
        random,
        wake,
        stamps: termStamps,
        lowDisks: disks.low,
        catchUps: {
          space: () => logBudget.space(),
          transferTo: (partition, to) => this.#snapshots.progressOf(partition, to),
          onDelayed: (partition, follower) => this.#catchUps.delayed(partition, follower),
          onOutrun: (partition, follower, lagBytes) => this.#catchUps.outrun(partition, follower, lagBytes),
        },
        writes: this.scheduler.writes,
        diskWaitMs: () => options.admission.waitMs,
        holdWrite: options.holdWrite,
        rangeSlots: this.scheduler.ranges,
        takeSchedulerTurn: this.scheduler.requests.takeSchedulerTurn,
        quotas: options.quotas,
        onLeasesDue,
        onTransactionOverdue,
        onFailure,
      },
      snapshots: this.#snapshots,
      logHolds,
      metadata,
    });
    this.replication = new ReplicationWatch({
      ...options,
      replicas: this.replicas,
      quarantined: () => this.quarantined.statuses().map(({ partition }) => partition),
      peers,
      electionMs: config.raft.electionTicksMax * config.raft.tickMs,
    });
    this.lifecycle = new ReplicaLifecycle({
      nodeId,
      map,
      storage,
      factory: this.#factory,
      replicas: this.replicas,
      removed: this.#removed,
      quarantined: this.quarantined,
      snapshots: this.#snapshots,
      digests: this.#digests,
      metadata,
      onLeaderChanged: (partition) => {
        this.#leaderships.leaderChanged(partition);
        this.#onLeaderChanged(partition);
      },
      onSplitStep: (partition) => this.#onSplitStep(partition),
      onQuarantined: options.onReplicaQuarantined,
      replication: this.replication,
      logger,
    });
    this.readiness = this.lifecycle.readiness;
  }

  /** Sets the listener for a partition's leader changing or becoming unknown. */
  onLeaderChanged(listener: (partition: PartitionId) => void): void {
    this.#onLeaderChanged = listener;
  }

  /** Sets the listener for a local replica applying a step of a split. */
  onSplitStep(listener: (partition: PartitionId) => void): void {
    this.#onSplitStep = listener;
  }

  /** Sets the call with which a quarantined replica requests its removal from its group. */
  setRemovalRequester(leave: QuarantinedReplicasOptions['leave']): void {
    this.#leave = leave;
  }

  /** The free space of this node, and the sizes of its replicas. */
  space(): Promise<NodeSpace> {
    return this.#snapshots.space();
  }

  register(server: RpcRegistry): void {
    this.#snapshots.register(server);
    this.#digests.register(server);
    this.replication.notices.register(server);
    this.fitness.register(server);
  }

  /** Starts Raft in all groups. The cluster must have completed bootstrap. */
  start(): void {
    this.lifecycle.start();
    this.#ticker.start();
    this.replication.start();
    this.#digests.start();
  }

  /** Transfers this node's leaderships before it stops. `nonce` identifies this start of the node. */
  handOver(nonce: string): Promise<void> {
    const { nodeId, map, transport, clock, config } = this.#options;
    const { raft } = config;
    for (const replica of this.replicas.all()) replica.prepareShutdown();
    return handOver({
      clock,
      transport,
      peers: this.peers.members,
      nonce,
      leading: () => this.replicas.all().filter((replica) => replica.leader()?.nodeId === nodeId),
      leaving: this.peers.leaving,
      preferred: preferredNodes(map, config.placement.leaderZones),
      unfit: this.fitness.unfit,
      timeoutMs: raft.handOverTimeoutMs,
      attemptMs: raft.electionTicksMin * raft.tickMs,
    });
  }

  /** Reports a corrupt record that was read outside a replica. It quarantines the replica or stops the node. */
  fail(error: unknown): void {
    this.#policy.fail(error);
  }

  /** The stored data can no longer be trusted: no replica votes, acknowledges or responds again. `stop` must follow. */
  halt(): void {
    this.#halted = true;
    this.lifecycle.stop();
    this.#ticker.stop();
    this.replication.stop();
    this.#loop.stop();
    // Untrusted state must not reach a follower. `stop` waits for the transfers to end.
    void this.#snapshots.stop();
  }

  /** Resolves once storage may be closed. */
  async stop(): Promise<void> {
    this.lifecycle.stop();
    this.#ticker.stop();
    this.replication.stop();
    this.#loop.stop();
    this.#removed.stop();
    this.quarantined.stop();
    this.scheduler.stop();
    for (const replica of this.replicas.all()) replica.stop();
    this.#termStamps.stop();
    await Promise.all([this.#snapshots.stop(), this.#digests.stop()]);
  }

  receive(sender: NodeId, partition: PartitionId, message: PeerMessage): void {
    if (message.type === 'TermStampRequest' || message.type === 'TermStampResponse') {
      return this.#termStamps.receive(sender, message);
    }
    // A leader that gets its acknowledgements seconds late commits nothing in time, yet its heartbeats would keep it in
    // office. Ignored, it is replaced if a majority is in that position. Raft tolerates the loss of any message.
    const isFromLeader = message.type === 'AppendEntriesRequest' || message.type === 'Heartbeat';
    if (isFromLeader && this.#options.transport.isBackedUp?.(sender) === true) return;
    const replica = this.replicas.replica(partition);
    if (replica !== undefined && message.type === 'TimeoutNow') this.#leaderships.offered(partition);
    if (replica?.replicaId === message.to) return replica.receive(sender, message);
    if (this.#removed.isDead(partition, message.to)) {
      return this.#removed.receive(sender, message, { partition, successor: replica });
    }
    // The message is for a replica that does not exist yet, which only a leader can change.
    if (!isFromLeader) return;
    const { from, to, term } = message;
    if (replica === undefined) return this.lifecycle.createForLeader(partition, to)?.receive(sender, message);
    // A leader writes to a new member only after committing the configuration that adds it, and no configuration has
    // two members on one node. So the older replica here was removed and missed the notification.
    if (to > replica.replicaId) replica.receive(sender, { type: 'ReplicaRemoved', from, to: replica.replicaId, term });
  }

  /** Local leaders stop relying on what the peer's previous process acknowledged. */
  peerRestarted(peer: NodeId): void {
    this.peers.markRestarted(peer);
    this.replication.notices.peerRestarted(peer);
    for (const replica of this.replicas.all()) replica.peerRestarted(peer);
  }

  /** The peer refused a connection. */
  peerGone(peer: NodeId): void {
    this.peers.markGone(peer);
    for (const replica of this.replicas.all()) replica.peerGone(peer);
  }

  /** The connection to the peer was made or lost. */
  peerChanged(peer: NodeId): void {
    this.peers.connectionChanged(peer);
    this.fitness.peerChanged(peer);
    this.#termStamps.peerChanged(peer);
    this.replication.peerChanged(peer);
    for (const replica of this.replicas.all()) replica.peerChanged(peer);
  }

  /** Includes replicas whose data is still being deleted, because a drain ends when the node reports none. */
  statuses(): ReplicaStatus[] {
    const running = this.replication.annotate(this.replicas.statuses(this.#snapshots.receiving()));
    return [...running, ...this.quarantined.statuses(), ...this.#removed.statuses(this.#options.nodeId)];
  }

  get termStamp(): number {
    return this.#termStamps.current;
  }

  get lockWaits(): number {
    return this.#factory.lockWaits;
  }

  readings(): GroupReadings {
    return {
      replicas: this.statuses(),
      queues: this.replicas.queues(),
      writesStalled: this.scheduler.writes.stalled,
      scheduler: this.scheduler.readings(),
      electionsStarted: this.#factory.elections.started,
      electionsWon: this.#factory.elections.won,
      lockWaits: this.lockWaits,
      snapshots: this.#snapshots.readings(),
      catchUps: this.#catchUps,
      scrubs: this.scrubs(),
    };
  }

  scrubs(): ScrubReadings {
    return this.#digests.readings();
  }
}
