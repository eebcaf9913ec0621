/** Builds the subsystems that serve peers, one layer per function. `composeNode` calls them in this order. */
import { Quotas } from '../../../cluster/scheduler/quotas.ts';
import { Announcements } from '../../../cluster/addresses/announcements.ts';
import { HistoryBuffer } from '../../../cluster/admin/history-buffer.ts';
import { LeaderTransfers } from '../../../cluster/admin/leader-transfer.ts';
import { missingConnections, peerRoundTrips } from '../../../cluster/admin/local-view.ts';
import { ClusterMonitor } from '../../../cluster/admin/monitor.ts';
import type { NodeMeasurements } from '../../../cluster/admin/node-stats.ts';
import { relaying } from '../../../cluster/admin/relay.ts';
import { SpaceFigures } from '../../../cluster/admin/space-figures.ts';
import type { Readiness } from '../../../cluster/admin/status-types.ts';
import { collectStatus, type StatusReports } from '../../../cluster/admin/status.ts';
import { StopGuard } from '../../../cluster/admin/stop-guard.ts';
import { datedClusterId } from '../../../cluster/bootstrap/cluster-age.ts';
import { Formation } from '../../../cluster/bootstrap/formation.ts';
import { farthestMs } from '../../../cluster/map/distance.ts';
import { memberNodes } from '../../../cluster/map/partition-map.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import type { ReplicaOptions } from '../../../cluster/replica/options.ts';
import { LeaderHints } from '../../../cluster/routing/hints.ts';
import { Router } from '../../../cluster/routing/router.ts';
import { SharedReads } from '../../../cluster/routing/shared-reads.ts';
import { spareBytesForMoves } from '../../../cluster/snapshot/node-space.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Caller } from '../../../network/rpc/rpc.ts';
import { requestingTables } from '../../../network/rpc/tables.ts';
import { AuditLog } from '../../service/auth/audit-log.ts';
import { BackupCoordinator } from '../../service/backup/coordinator.ts';
import { CutSource } from '../../service/backup/source.ts';
import { SharedCuts } from '../../service/snapshots/shared-cuts.ts';
import { ViewCalls } from '../../service/snapshots/view-calls.ts';
import { ViewRegistry } from '../../service/snapshots/view-registry.ts';
import { ViewServer } from '../../service/snapshots/view-server.ts';
import { KeyChanges } from '../../service/changes/key-changes.ts';
import { MemoryBudget } from '../../service/memory-budget.ts';
import { ChangeServer } from '../../service/watch/change-server.ts';
import { ChangeSource } from '../../service/watch/change-source.ts';
import { clusterTag } from '../../service/watch/cursor.ts';
import { LogHolds } from '../../service/watch/log-holds.ts';
import { WatchHub } from '../../service/watch/hub.ts';
import { LeaderPoints } from '../../service/watch/leader-points.ts';
import { sharingPages } from '../../service/watch/local-changes.ts';
import { DiskWatch } from '../disk/disk-watch.ts';
import type { NodeParts } from '../parts.ts';
import { GroupHost } from '../../../cluster/host/group-host.ts';
import { CompactionSpacing } from '../compaction-spacing.ts';
import { MetadataHost } from '../metadata-host.ts';
import type { ConnectedBase } from './base.ts';
import { Dialer, memberTransport } from './peers.ts';

type Groups = ReturnType<typeof buildGroups>;
type Routing = ReturnType<typeof buildRouting>;
export type Subsystems = ReturnType<typeof buildBackups>;

/** Calls from the Raft groups into layers that are built later. None is made during construction. */
interface GroupHooks extends Pick<ReplicaOptions, 'onLeasesDue' | 'onTransactionOverdue'> {
  readonly requiresTokens: () => boolean;
}

/** The Raft groups, and the node-wide state that they share. */
export function buildGroups(base: ConnectedBase, hooks: GroupHooks) {
  const { parts, nodeId, map, transport } = base;
  const { config, advertised, logger, clock, random, schedule, identity, storage, onFailure } = parts;
  const announcements =
    advertised === undefined ? undefined : new Announcements({ advertised, map, identity, transport, clock, logger });
  const members = (): NodeId[] => memberNodes(map).map((node) => node.nodeId);
  const disks = new DiskWatch({
    nodeId,
    dataDir: config.dataDir,
    disk: parts.disk,
    limits: config.storage,
    clock,
    transport,
    members,
    isSplitting: () => map.splits.some(({ phase }) => phase !== 'done'),
    onChange: (isLow) => parts.onDiskChange?.(isLow),
    onFull: parts.onDiskFull ?? onFailure,
    logger,
  });
  const compactions =
    parts.compactionCycle &&
    new CompactionSpacing({ nodeId, cycle: parts.compactionCycle, transport, members, logger });
  const hints = new LeaderHints();
  const records = new MetadataState({ storage, onMapChange: (change) => void map.merge(change), onFailure });
  const logHolds = new LogHolds({ nodeId, map, clock, transport });
  const quotas = new Quotas(hooks.requiresTokens);
  const host = new GroupHost({
    logHolds,
    quotas,
    config,
    replicaLimits: base.replicaLimits,
    map,
    nodeId,
    startCount: identity.identity().startCount,
    storage,
    transport,
    clock,
    random,
    schedule,
    logger,
    onFailure,
    quarantineStore: parts.quarantineStore,
    onReplicaQuarantined: parts.onReplicaQuarantined,
    metadata: records,
    disks,
    admission: parts.admission,
    holdWrite: parts.holdWrite,
    threads: parts.threads,
    onLeasesDue: hooks.onLeasesDue,
    onTransactionOverdue: hooks.onTransactionOverdue,
  });
  return { ...base, announcements, disks, compactions, hints, records, logHolds, quotas, host };
}

/** The paths from a request to a partition's leader. */
export function buildRouting(groups: Groups) {
  const { nodeId, map, hints, logHolds, quotas, host } = groups;
  const { config, clock, identity } = groups.parts;
  const reachable = memberTransport(groups, host);
  const { replicas, replication } = host;
  const detourTo = (peer: NodeId): NodeId | undefined =>
    replication.isAway(peer) && !reachable.linked(peer) ? replication.detoursTo(peer)[0] : undefined;
  const ports = { nodeId, map, hints, replicas, transport: reachable, detourTo, clock, limits: config.limits };
  const termStamp = (): number => host.termStamp;
  const { forwards, links } = host.scheduler;
  const { idempotencyRetentionMs } = config.state;
  const router = new Router({
    ...ports,
    termStamp,
    forwards,
    links,
    idempotencyRetentionMs,
    learnSplits: (children) => map.learnSplits(children),
  });
  const { frameBytesMax } = config.transport;
  const sharedReads = new SharedReads({ ...ports, links, frameBytesMax, termStamp });
  const changePorts = { ...ports, limits: config.watch, local: sharingPages(host.replicas) };
  const changes = new ChangeSource({ ...changePorts, nonce: identity.identity().nonce });
  const changeServer = new ChangeServer(changePorts);
  const points = new LeaderPoints({
    ...ports,
    router,
    sharedReads,
    learnSplits: (children) => map.learnSplits(children),
  });
  const watches = new WatchHub({
    map,
    source: changes,
    logHolds,
    clock,
    limits: config.watch,
    quotas,
    pacing: { takeSchedulerTurn: host.scheduler.requests.takeSchedulerTurn, isDistant: () => farthestMs(ports) > 0 },
    cluster: () => {
      const { formation } = identity.identity();
      // A node that has prepared a cluster id never bootstraps with another one.
      return formation.phase === 'unformed' ? undefined : clusterTag(formation.clusterId);
    },
    point: points.ask,
  });
  const memory = new MemoryBudget(config.limits);
  const keyChanges = new KeyChanges({
    ...ports,
    memory,
    point: points.ask,
    replica: (partition) => replicas.readable(partition),
    takeSchedulerTurn: host.scheduler.requests.takeSchedulerTurn,
    frameBytesMax,
    onCorruption: (error) => host.fail(error),
  });
  const transfers = new LeaderTransfers(ports);
  return { ...groups, ports, router, sharedReads, changes, changeServer, watches, memory, keyChanges, transfers };
}

/** Monitoring, cluster metadata and bootstrap. */
export function buildControl(base: Routing, readiness: () => Readiness) {
  const { parts, nodeId, founding, map, levels, events, transport } = base;
  const { disks, records, host, ports, router, transfers } = base;
  const { config, logger, clock, identity, supportedLevel, onFailure } = parts;
  const { statusTimeoutMs } = config.limits;
  const detoursTo = (peer: NodeId): readonly NodeId[] => host.replication.detoursTo(peer);
  const relayed = { ...ports.transport, ...relaying({ ...ports, detoursTo }) };
  const collectOver = (caller: Caller): Promise<StatusReports> =>
    collectStatus({ nodeId, map, transport: requestingTables(caller), statusTimeoutMs, local: () => host.statuses() });
  const reports = (): Promise<StatusReports> => collectOver(relayed);
  const figures = (): NodeMeasurements | undefined => {
    const measured = parts.figures?.();
    const roundTripsMs = peerRoundTrips(base);
    const transactions = { conflicts: host.lockWaits, ...host.replicas.unresolvedTransactions() };
    const unfitToLead = host.fitness.verdicts();
    const { overdue } = host.scrubs();
    const { leaders, leaderZones } = config.placement;
    const { zone } = config.labels;
    const { ready: _ready, ...problems } = readiness();
    const placement = { leaders, ...(zone !== undefined && { zone }), ...(leaderZones.length > 0 && { leaderZones }) };
    return (
      measured && {
        ...measured,
        ...placement,
        routing: config.routing,
        readiness: { warnings: [], ...problems },
        disk: disks.space,
        transactions,
        roundTripsMs,
        missingConnections: missingConnections(map, transport.statistics?.() ?? []),
        otherClusters: base.otherClusters.members(),
        ...(unfitToLead.length > 0 && { unfitToLead }),
        ...(overdue[0] && { overdueScrubs: { count: overdue.length, ...overdue[0] } }),
        auth: metadata.auth.figures(),
      }
    );
  };
  const { activity } = parts;
  const samples =
    activity && new HistoryBuffer({ clock, events, activity, partitionCounts: () => host.replicas.counters.counts() });
  const space = new SpaceFigures({
    storage: parts.storage,
    config: config.storage,
    clock,
    spareBytesOf: (freeBytes) => spareBytesForMoves(config.storage, freeBytes),
    totals: () => new Map(Array.from(host.replicas.all(), (replica) => [replica.partition, replica.machineState()])),
  });
  const monitor = new ClusterMonitor({
    ...ports,
    transport: relayed,
    statusTimeoutMs,
    events,
    figures,
    space,
    samples,
  });
  const stopGuard = new StopGuard({
    nodeId,
    map,
    transport: relayed,
    reports,
    statusTimeoutMs,
    clock,
    logger,
  });
  const dialer = new Dialer(base);
  const audit = new AuditLog({ logger: parts.auditLogger ?? logger, clock, linesMax: config.auth.auditLinesMax });
  const metadata: MetadataHost = new MetadataHost({
    hasBootstrapped: () => formation.hasBootstrapped && parts.keepsBootstrapPlacement !== true,
    audit,
    config,
    map,
    state: records,
    groups: host.groups,
    local: { replicas: host.replicas, storage: parts.storage, onFailure: (error) => host.fail(error) },
    knowledge: ports,
    transfers,
    fitness: host.fitness,
    // The controller acts on a node that has reported, for which it needs a link of its own.
    reports: () => collectOver(ports.transport),
    historyOf: (member, lastMs) => monitor.historyOf(member, lastMs),
    splitDelay: parts.splitDelay,
    identity,
    knownTokens: parts.knownTokens,
    levels,
    founding,
    clock,
    logger,
    onFailure,
    checkUnplaced: () => host.lifecycle.checkUnplaced(),
    ownSerial: () => parts.ownSerial?.(),
    freeBytes: () => disks.freeBytes,
    localSpace: () => host.space(),
    isLow: (peer) => disks.low.has(peer),
    contact: (peer, address) => dialer.contact(peer, address),
    dismiss: (target) => transport.dismiss?.(target),
  });
  host.setRemovalRequester((request, deadlineAt) => metadata.control.leave(request, deadlineAt));
  host.onSplitStep((partition) => metadata.splits.review(partition));
  dialer.followMap();
  host.onLeaderChanged((partition) => {
    router.leaderChanged(partition);
    transfers.leaderChanged(partition);
    metadata.leaderChanged(partition);
    events.leaderChanged(partition, host.replicas.replica(partition));
  });
  const formation = new Formation({
    store: identity,
    supportedLevel,
    transport,
    clock,
    founding,
    initialMembers: map.initial.nodes.map((node) => node.nodeId),
    drawClusterId: () => datedClusterId(parts.drawClusterId(), clock.wallMs()),
    limits: config.limits,
    listenMs: bootstrapListenMs(parts),
    hasPermit: parts.hasBootstrapPermit,
    onWaiting: (reason) => logger.info(`bootstrap: ${reason}`),
  });
  return { ...base, reports, samples, monitor, stopGuard, dialer, audit, metadata, formation };
}

/** An embedded store has no peer port, so no cluster can have grown from it. */
function bootstrapListenMs({ config: { limits, transport }, isEmbedded }: NodeParts): number {
  return isEmbedded || limits.bootstrapWaitMs === 0 ? 0 : limits.bootstrapWaitMs + transport.reconnectDelayMsMax;
}

/** Backups and snapshots, which share their cuts. */
export function buildBackups(control: ReturnType<typeof buildControl>) {
  const { parts, nodeId, map, transport, disks, host, ports, router, logHolds } = control;
  const { config, clock, random, onFailure, drawClusterId: drawId } = parts;
  const { replicas } = host;
  const onCorruption = (error: unknown): void => host.fail(error);
  const registry = new ViewRegistry({
    clock,
    spareDiskBytes: () => disks.availableBytes,
    isDiskLow: () => disks.low.has(nodeId),
  });
  const replica = (partition: PartitionId) => replicas.replica(partition);
  const cuts = new CutSource({ replica, views: registry, clock, config, onCorruption });
  const backups = new BackupCoordinator({
    ...ports,
    router,
    source: cuts,
    requestLogHolds: (indexes) => logHolds.request(indexes),
    random,
    drawId,
  });
  const sharedCuts = new SharedCuts({
    backups,
    map,
    releaseViews: (ids) => views.release(ids),
    clock,
    drawId,
    frameBytesMax: config.transport.frameBytesMax,
    onFailure,
  });
  const views: ViewCalls = new ViewCalls({
    ...ports,
    runsPreviousRelease: (peer) => transport.runsPreviousRelease?.(peer) === true,
    termStamp: () => host.termStamp,
    localPosition: (partition) => replicas.position(partition),
    registry,
    server: new ViewServer({
      nodeId,
      registry,
      replica: (partition) => replicas.readable(partition),
      slots: host.scheduler.ranges,
      clock,
      config,
      onCorruption,
    }),
    cuts: sharedCuts,
    drawId,
  });
  return { ...control, cuts, backups, viewRegistry: registry, sharedCuts, views };
}
