/** A node's part in cluster metadata: it stores and exchanges the map, and runs the controller while it leads. */
import type { LeadershipPorts } from '../../cluster/split/leadership.ts';
import { SplitHost } from '../../cluster/split/split-host.ts';
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../base/logger.ts';
import type { WaitingChange } from '../../cluster/admin/change-types.ts';
import { GroupMembers, type LocalGroups } from '../../cluster/admin/group-members.ts';
import type { LeaderSources } from '../../cluster/routing/best-leader.ts';
import { LeaderCalls } from '../../cluster/routing/leader-calls.ts';
import type { LeaderTransfers } from '../../cluster/admin/leader-transfer.ts';
import type { LiveMap } from '../../cluster/map/live-map.ts';
import { MapExchange } from '../../cluster/map/map-exchange.ts';
import { memberNodes } from '../../cluster/map/partition-map.ts';
import { storedMap } from '../../cluster/map/stored-map.ts';
import { Control } from '../../cluster/controller/control.ts';
import { Controller } from '../../cluster/controller/controller.ts';
import { LargeTags } from '../../cluster/controller/splits/large-tags.ts';
import type { LeaderFitness } from '../../cluster/fitness/leader-fitness.ts';
import { LeaderReturn } from '../../cluster/controller/leaders/leader-return.ts';
import type { DemandPorts } from '../../cluster/controller/splits/auto-demand.ts';
import type { SplitDelay } from '../../cluster/controller/splits/partitioning.ts';
import { mayReturn, metadataPartition } from '../../cluster/map/records.ts';
import { Revocations } from '../../cluster/controller/members/revocations.ts';
import type { MetadataState } from '../../cluster/metadata/state.ts';
import { MetadataWriter } from '../../cluster/metadata/writer.ts';
import type { StatusReports } from '../../cluster/admin/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { clusterIdOf } from './lifecycle/exclusions.ts';
import { RemovalNotices, type RemovalNoticesPorts } from './lifecycle/removal-notices.ts';
import { joinStateRpc } from '../../cluster/features/join-state.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import type { NodeSpace } from '../../cluster/snapshot/node-space.ts';
import { LevelExchange } from '../../cluster/features/level-exchange.ts';
import type { NodeLevels } from '../../cluster/features/node-levels.ts';
import { Upgrade } from '../../cluster/features/upgrade.ts';
import type { AuditLog } from '../service/auth/audit-log.ts';
import type { KnownTokensStore } from '../../core/ports/storage.ts';
import { AuthHost } from './auth-host.ts';

export interface MetadataHostOptions {
  readonly config: Config;
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly groups: LocalGroups;
  /** The replicas that a split runs on. */
  readonly local: LeadershipPorts;
  readonly knowledge: LeaderSources & {
    readonly transport: Pick<Transport, 'request' | 'connected' | 'linked' | 'isTooOld'>;
  };
  readonly transfers: LeaderTransfers;
  readonly fitness: LeaderFitness;
  readonly reports: () => Promise<StatusReports>;
  readonly historyOf: DemandPorts['historyOf'];
  /** Postpones the copies of splits. Only an embedded store has one. */
  readonly splitDelay?: SplitDelay | undefined;
  readonly identity: IdentityStore;
  readonly knownTokens?: KnownTokensStore | undefined;
  readonly levels: NodeLevels;
  readonly audit: AuditLog;
  /** The bootstrap member list, as stored. */
  readonly founding: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onFailure: (error: unknown) => void;
  /** Makes the local replicas that the map places elsewhere check whether they were removed. */
  readonly checkUnplaced: () => void;
  /** On this node's disk, if the system reports it. */
  readonly freeBytes: () => number | undefined;
  readonly localSpace: () => Promise<NodeSpace>;
  readonly isLow: (nodeId: NodeId) => boolean;
  readonly hasBootstrapped: () => boolean;
  /** The serial number of the certificate that this node presents to peers. */
  readonly ownSerial: () => string | undefined;
  /** Connects to a node that is not in the map yet. An undefined address drops that contact. */
  readonly contact: (nodeId: NodeId, peer: string | undefined) => void;
  readonly dismiss: RemovalNoticesPorts['dismiss'];
}

export class MetadataHost {
  readonly control: Control;
  readonly upgrade: Upgrade;
  readonly auth: AuthHost;
  readonly revocations: Revocations;
  readonly splits: SplitHost;
  readonly #options: MetadataHostOptions;
  readonly #leaderCalls: LeaderCalls;
  readonly #members: GroupMembers;
  readonly #controller: Controller;
  readonly #leaderReturn: LeaderReturn;
  readonly #largeTags: LargeTags;
  readonly #exchange: MapExchange;
  readonly #levelExchange: LevelExchange;
  #savedEssentials: string;
  #savePlanned = false;
  #stopped = false;

  constructor(options: MetadataHostOptions) {
    this.#options = options;
    const { config, map, state, groups, knowledge, identity, levels, clock } = options;
    const { nodeId, replicas, transport } = knowledge;
    this.#leaderCalls = new LeaderCalls({
      ...knowledge,
      clock,
      limits: config.limits,
      moveTarget: (partition) => state.moves.get(partition)?.record.target,
    });
    this.#members = new GroupMembers({ questions: this.#leaderCalls, replicas, groups });
    const levelExchange = new LevelExchange({ ...options, transport, limits: config.limits });
    this.#levelExchange = levelExchange;
    const notices = new RemovalNotices({ ...options, isUp: (peer) => peer === nodeId || transport.linked(peer) });
    this.#exchange = new MapExchange({
      nodeId,
      map,
      clock,
      transport,
      limits: config.placement,
      onPoll: () => {
        options.checkUnplaced();
        levelExchange.poll();
        if (this.#controller.leads()) notices.poll();
      },
    });
    this.splits = new SplitHost({
      ...options,
      ...options.local,
      nodeId,
      transport,
      calls: this.#leaderCalls,
      members: this.#members,
      copyDelay: (child) => this.#copyDelay(child),
    });
    this.#largeTags = new LargeTags({ ...options, ...options.local, calls: this.#leaderCalls });
    const writer = new MetadataWriter(replicas);
    this.revocations = new Revocations({ ...options, nodeId, transport, writer, limits: config.limits });
    this.#controller = new Controller({
      ...options,
      nodeId,
      transport,
      replicas,
      writer,
      revocations: this.revocations,
      members: this.#members,
      splitHost: this.splits,
      spaceOf: (member) => this.splits.spaceOf(member),
      largeTags: this.#largeTags,
      levelExchange,
      cluster: {
        clusterId: () => clusterIdOf(identity),
        clusterName: config.clusterName,
        founding: options.founding,
      },
    });
    const isAuto = (): boolean => this.#controller.isAuto();
    this.#leaderReturn = new LeaderReturn({ ...options, nodeId, transport, replicas, isAuto });
    this.control = new Control(this.#leaderCalls, this.#controller);
    this.upgrade = new Upgrade({ levels, levelExchange, questions: this.#leaderCalls, controller: this.#controller });
    this.auth = new AuthHost({ ...options, questions: this.#leaderCalls });
    this.#savedEssentials = essentialsOf(storedMap(identity) ?? map);
    map.onChange(() => {
      if (this.#controller.leads()) this.#exchange.announce();
      if (!this.#maybeSaveEssentials()) this.#planSave(config.placement.mapSaveDelayMs);
      options.checkUnplaced();
    });
    state.onApplied(() => {
      if (state.level?.record.phase === 'active') levels.activate(state.level.record.level);
      this.auth.applied();
      this.#controller.wake();
    });
  }

  get controller(): Pick<Controller, 'leads' | 'confirmLeadership'> {
    return this.#controller;
  }

  start(): void {
    // The local replica of the metadata group may have been ahead of the stored map.
    this.#maybeSaveEssentials();
    this.#exchange.start();
    this.auth.start();
    this.#leaderReturn.start();
  }

  stop(): void {
    this.#stopped = true;
    this.#exchange.stop();
    this.#levelExchange.stop();
    this.auth.stop();
    this.#controller.stop();
    this.#leaderReturn.stop();
    this.splits.stop();
    this.#largeTags.stop();
  }

  leaderChanged(partition: PartitionId): void {
    this.#leaderCalls.leaderChanged(partition);
    this.#controller.leaderChanged();
    this.splits.review(partition);
    if (partition !== metadataPartition || !this.#controller.leads()) return;
    this.#exchange.announce();
    this.#controller.wake();
  }

  /** The cluster changes that are getting nowhere, if this node is the controller. */
  waitingChanges(): readonly WaitingChange[] {
    return this.#controller.waiting();
  }

  peerUp(peer: NodeId): void {
    this.#exchange.peerUp(peer);
    this.auth.peerUp(peer);
    if (this.#options.identity.identity().formation.phase === 'formed') this.#levelExchange.peerUp(peer);
    if (this.#controller.leads()) this.#exchange.announce(peer);
  }

  register(server: RpcRegistry): void {
    const { identity, levels } = this.#options;
    this.#exchange.register(server);
    this.#levelExchange.register(server);
    this.upgrade.register(server);
    this.auth.register(server);
    this.#members.register(server);
    this.control.register(server);
    this.#leaderReturn.register(server);
    this.splits.register(server);
    this.#largeTags.register(server);
    this.revocations.register(server);
    server.register(joinStateRpc, () => {
      const { startCount } = identity.identity();
      return { phase: 'member', clusterId: clusterIdOf(identity), incarnation: startCount, levels: levels.report() };
    });
  }

  #copyDelay(child: PartitionId): string | undefined {
    const { map, local } = this.#options;
    const parent = local.replicas.replica(map.partition(child)?.parent ?? child);
    return this.#controller.copyDelay(parent?.machineState().bytes ?? 0);
  }

  #maybeSaveEssentials(): boolean {
    const essentials = essentialsOf(this.#options.map);
    if (essentials === this.#savedEssentials) return false;
    this.#savedEssentials = essentials;
    this.#planSave(0);
    return true;
  }

  /** The stored map is only the starting point after a restart, so it may lag. */
  #planSave(delayMs: number): void {
    const { clock, identity, map } = this.#options;
    if (this.#savePlanned && delayMs > 0) return;
    this.#savePlanned = true;
    clock.after(delayMs, () => {
      this.#savePlanned = false;
      if (!this.#stopped) identity.saveMap(map.changesSince(0));
    });
  }
}

/**
 * The parts of the map that are saved without delay. The factor keeps the last copy of a shrinking group from being
 * quarantined. A new member may take over the metadata group, after which this node deletes its only other record of
 * that member. Removals and revocations must hold from the first handshake after a restart, and a child's replica
 * starts only once its record is known.
 */
function essentialsOf(map: LiveMap): string {
  const members = memberNodes(map).map(({ nodeId }) => nodeId);
  const returning = map.changesSince(0).nodes.flatMap(({ record }) => (mayReturn(record) ? [record.nodeId] : []));
  const counts = [map.revoked.length, map.splits.length, map.abandoned.length];
  return JSON.stringify([map.replicationFactor, members, returning, counts]);
}
