/**
 * Assembles a node: the transport, cluster bootstrap, and a replica of every group that the partition map assigns to
 * it. Everything below the HTTP server is connected here, both for real nodes (`node.ts`) and for simulated ones.
 */
import { hostAndPort } from '../../base/addresses.ts';
import { assert } from '../../base/assert.ts';
import type { BootstrapConfig, Config } from '../../config/config.ts';
import type { Logger } from '../../base/logger.ts';
import { Quotas } from '../../base/quotas.ts';
import { removalAdvice } from '../../base/removal-notice.ts';
import { Announcements } from '../../cluster/addresses/announcements.ts';
import { dialList, type DialTarget } from '../../cluster/addresses/dial-list.ts';
import type { NodeAddresses } from '../../cluster/map/descriptors.ts';
import { Formation, type FormationResult } from '../../cluster/bootstrap/formation.ts';
import { canonicalFounding, parseFounding } from '../../cluster/bootstrap/founding.ts';
import { LeaderHints } from '../../cluster/routing/hints.ts';
import { EventLog } from '../../cluster/admin/event-log.ts';
import { ClusterMonitor } from '../../cluster/admin/monitor.ts';
import type { NodeFigures } from '../../cluster/admin/node-stats.ts';
import { LeaderTransfers } from '../../cluster/admin/leader-transfer.ts';
import { LiveMap } from '../../cluster/map/live-map.ts';
import { decodeMapChange } from '../../cluster/map/records.ts';
import { MetadataState } from '../../cluster/metadata/state.ts';
import { buildPartitionMap, memberNodes } from '../../cluster/map/partition-map.ts';
import { ChangeSource } from '../service/watch/change-source.ts';
import { clusterTag } from '../service/watch/cursor.ts';
import { HistoryLeases } from '../service/watch/history-leases.ts';
import { Resolver } from '../service/transactions/resolver.ts';
import { WatchHub } from '../service/watch/hub.ts';
import { Router } from '../../cluster/routing/router.ts';
import { collectStatus, replicationStatus, statusRpc, type StatusReports } from '../../cluster/admin/status.ts';
import type { AdminBackend } from '../service/admin-backend.ts';
import type { ServicePorts } from '../service/backend.ts';
import { BackupCoordinator } from '../service/backup/coordinator.ts';
import { CutSource } from '../service/backup/source.ts';
import { AuditLog } from '../service/auth/audit-log.ts';
import { LeaseReaper } from '../service/leases/reaper.ts';
import type { KvService } from '../service/kv-service.ts';
import { createServices, type Services } from '../service/services.ts';
import type { NodeReadings } from '../metrics/ports.ts';
import type { PeerStatistics } from '../../network/transport/tcp-transport.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore, NodeIdentity } from '../../core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { DiskSpace, KnownTokensStore, ReplicaDoubts, Storage } from '../../core/ports/storage.ts';
import type { Exclusions, Hello, RequestFailure, Transport, TransportHandlers } from '../../core/ports/transport.ts';
import type { Replica } from '../../cluster/replica/replica.ts';
import { DiskWatch } from './admission/disk-watch.ts';
import { NodeAdmin } from './admin.ts';
import { NodeKvBackend } from './kv-backend.ts';
import { GroupHost } from './groups/group-host.ts';
import { MergeSpacing } from './merge-spacing.ts';
import { MetadataHost } from './metadata-host.ts';
import { RestoreHost } from './restore-host.ts';
import { connectivityProblems, logWhileNotReady } from './lifecycle/connectivity.ts';
import { exclusionsOf, isRemoved, onExclusionsChanged, takeRemovalNotice } from './lifecycle/exclusions.ts';
import { verifyIncarnation } from './lifecycle/incarnations.ts';
import { registerLeaving } from './lifecycle/leaving.ts';
import { RpcServer } from '../../network/rpc/server.ts';
import type { MergeCycle } from '../../storage/leveldb/merge-cycle.ts';
import type { RebuildNote } from '../../storage/directory/set-aside.ts';
import { isSuperseded, Rebuilding } from './quarantine/rebuilding.ts';
import type { WriteAdmission } from './admission/write-admission.ts';
import { NodeLevels } from '../../cluster/features/node-levels.ts';

/** A transport whose peers and cluster id can be set while it runs. */
export interface NodeTransport extends Transport {
  /** Call it once the cluster is bootstrapped. Later connections carry the id. */
  setClusterId(clusterId: string): void;
  setPeers(peers: readonly DialTarget[]): void;
  /** Closes the connections that the binding's `exclusions` would refuse now. */
  dropExcluded?(): void;
  close(): Promise<void>;
  /** The state of the connections to other nodes. */
  statistics?(): readonly PeerStatistics[];
}

export interface TransportBinding {
  readonly self: Pick<NodeIdentity, 'nodeId' | 'incarnation' | 'nonce'> & Pick<Hello, 'clusterId' | 'featureLevel'>;
  readonly handlers: TransportHandlers;
  readonly exclusions?: Exclusions | undefined;
  readonly verifyHello: (hello: Hello) => string | undefined;
}

/** This initial member's directory is empty although the cluster exists, so the node must rejoin. */
export class EmptiedDirectory extends Error {
  override readonly name = 'EmptiedDirectory';
}

/** The environment of a node, real or simulated. */
export interface NodeParts {
  readonly config: Config;
  /** Undefined in the simulator, whose network has no addresses. */
  readonly advertised?: NodeAddresses;
  readonly logger: Logger;
  /** Default: `logger`. */
  readonly auditLogger?: Logger | undefined;
  readonly clock: Clock;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** Runs its callback once, after pending I/O has been processed. */
  readonly schedule: (turn: () => void) => void;
  /** The highest feature level of this build. Tests pass a lower one to stand in for an older build. */
  readonly supportedLevel: number;
  readonly identity: IdentityStore;
  readonly storage: Storage;
  readonly disk: DiskSpace;
  /** Absent if storage has no compactions. */
  readonly mergeCycle?: MergeCycle;
  /** Measures the process. Absent in the simulator. */
  readonly figures?: (() => NodeFigures | undefined) | undefined;
  /** The owner must report each flush of the log to it. */
  readonly admission: WriteAdmission;
  /** The disk has become low on space, or has recovered. While it is low, storage should reclaim space eagerly. */
  readonly onDiskChange?: (isLow: boolean) => void;
  /** The disk is nearly full, so the node must stop before a write fails. Default: `onFailure`. */
  readonly onDiskFull?: (error: Error) => void;
  readonly startTransport: (binding: TransportBinding) => Promise<NodeTransport>;
  /** Returns 32 unpredictable lower-case hex digits. */
  readonly drawClusterId: () => string;
  /** The node must stop: a record is corrupt, an invariant is broken, or the initial members disagree. */
  readonly onFailure: (error: unknown) => void;
  /** Set if the node joined with an empty directory, for example after a quarantine. */
  readonly rebuild?: RebuildNote | undefined;
  /** Called once the replicas that were lost with the old directory have been rebuilt. */
  readonly onWhole?: () => void;
  /** See `isSuperseded`. May be called more than once. */
  readonly onSuperseded?: () => void;
  /** This node was removed from the cluster. It has stored that and halted. */
  readonly onRemoved?: () => void;
  /** The serial number of the certificate that this node presents to peers now. Absent without peer TLS. */
  readonly ownSerial?: (() => string) | undefined;
  readonly doubts: ReplicaDoubts;
  /** Absent in the simulator. */
  readonly knownTokens?: KnownTokensStore;
  /** Called for each local replica that is quarantined from now on. */
  readonly onReplicaInDoubt?: (partition: PartitionId, reason: string) => void;
}

export interface ComposedNode {
  readonly services: Services;
  /** `services.kv`, and the backends of `services.admin` and `services.kv`. For the simulator and tests. */
  readonly kv: KvService;
  readonly admin: AdminBackend;
  readonly servicePorts: ServicePorts;
  /** Every partition hosted here knows its leader, and tokens can be verified if they are required. */
  readonly ready: Promise<void>;
  /** The local replica of a partition. */
  replica(partition: PartitionId): Replica | undefined;
  /** Local readings for metrics. */
  readings(): NodeReadings;
  /** Transfers this node's leaderships where possible. The node keeps serving requests. */
  handOver(): Promise<void>;
  /** Stops relying on the stored data: no replica votes, acknowledges or responds again. */
  halt(): void;
  /** Responds to waiting requests and closes the transport. The caller still owns storage and identity. */
  close(): Promise<void>;
}

/** Lets the response to a removal or revocation leave first, in case the excluded node forwarded that request. */
const dropExcludedAfterMs = 50;

const notAMember: RequestFailure = { type: 'request_failure', sent: false, reason: 'this node is not a member yet' };

/** Resolves before the cluster is bootstrapped or has leaders. Rejects if the transport cannot listen. */
export async function composeNode(parts: NodeParts): Promise<ComposedNode> {
  const { config, logger, clock, random, schedule, identity, storage, supportedLevel, onFailure } = parts;
  const { nodeId, formation: formed, incarnation, nonce } = identity.identity();
  const founding = formed.phase === 'unformed' ? foundingOf(config) : formed.founding;
  const map = new LiveMap(buildPartitionMap(bootstrapOf(founding)));
  map.take(decodeMapChange(identity.map()) ?? { nodes: [], partitions: [] });

  const levels = new NodeLevels({ identity, supportedLevel, logger });
  const events = new EventLog({ nodeId, map, clock });

  // The transport calls into components that are built on it. No event arrives before they all exist.
  let host: GroupHost | undefined;
  let requests: RpcServer | undefined;
  let metadata: MetadataHost | undefined;
  let announcements: Announcements | undefined;
  const transport = await parts.startTransport({
    self: {
      nodeId,
      incarnation,
      nonce,
      featureLevel: supportedLevel,
      clusterId: formed.phase === 'formed' ? formed.clusterId : undefined,
    },
    handlers: {
      onMessage: (from, partition, message) => host?.receive(from, partition, message),
      onRequest: (from, kind, payload, lane) =>
        requests?.onRequest(from, kind, payload, lane) ?? Promise.reject(new Error('the node is starting')),
      // These are only hints. Raft relies on responses and timeouts.
      onPeerUp: (peer) => {
        logger.info({ peer }, 'peer connected');
        events.peerUp(peer);
        host?.peerChanged(peer);
        announcements?.peerUp(peer);
        metadata?.peerUp(peer);
      },
      onPeerDown: (peer, reason) => {
        logger.info({ peer, reason }, 'peer lost');
        events.peerDown(peer);
        host?.peerChanged(peer);
      },
      onPeerRefused: (peer) => {
        logger.info({ peer }, 'peer refused the connection');
        events.peerRefused(peer);
        host?.peerGone(peer);
      },
      onDialFailed: (_peer, reason) => takeRemovalNotice(map, identity, reason),
    },
    exclusions: exclusionsOf(map, identity),
    verifyHello: (hello) =>
      levels.refusalOf(hello) ??
      verifyIncarnation(identity, hello, (peer) => {
        host?.peerRestarted(peer);
        announcements?.dropOutdated();
      }),
  });
  const { advertised } = parts;
  if (advertised !== undefined)
    announcements = new Announcements({ advertised, map, identity, transport, clock, logger });
  const members = (): NodeId[] => memberNodes(map).map((node) => node.nodeId);
  const disks = new DiskWatch({
    nodeId,
    dataDir: config.dataDir,
    disk: parts.disk,
    limits: config.storage,
    clock,
    transport,
    members,
    onChange: (isLow) => parts.onDiskChange?.(isLow),
    onFull: parts.onDiskFull ?? onFailure,
    logger,
  });
  const merges = parts.mergeCycle && new MergeSpacing({ nodeId, cycle: parts.mergeCycle, transport, members, logger });
  const hints = new LeaderHints();
  const records = new MetadataState({ storage, onMapChange: (change) => void map.take(change), onFailure });
  const history = new HistoryLeases({ nodeId, map, clock, transport });
  const quotas = new Quotas(() => metadata?.auth.cache.required === true);
  host = new GroupHost({
    history,
    quotas,
    config,
    map,
    nodeId,
    incarnation,
    storage,
    transport,
    clock,
    random,
    schedule,
    logger,
    onFailure,
    doubts: parts.doubts,
    onReplicaInDoubt: parts.onReplicaInDoubt,
    metadata: records,
    disks,
    admission: parts.admission,
    onLeasesDue: (partition, due) => reaper.reap(partition, due),
    onTransactionOverdue: (partition, record) => resolver.resolve(partition, record),
  });
  const hosted = host;
  // Safety: a wiped initial member does not know yet whether its cluster requires tokens, so it forwards nothing.
  let hasFormed = false;
  const isMember = (): boolean => (hasFormed ||= identity.identity().formation.phase === 'formed');
  const reachable: Pick<Transport, 'request' | 'connected'> = {
    request: (to, kind, payload, timeoutMs, lane) =>
      // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- The transport's contract.
      isMember() ? transport.request(to, kind, payload, timeoutMs, lane) : Promise.reject(notAMember),
    connected: (peer) => isMember() && transport.connected(peer) && !hosted.peers.leaving.has(peer),
  };
  const ports = { nodeId, map, hints, replicas: host.replicas, transport: reachable, clock, limits: config.limits };
  const router = new Router(ports);
  const changes = new ChangeSource({ ...ports, limits: config.watch, local: host.replicas });
  const watches = new WatchHub({
    map,
    source: changes,
    keepHistory: (indexes) => history.request(indexes),
    clock,
    limits: config.watch,
    quotas,
    cluster: () => {
      const { formation } = identity.identity();
      // A node that has prepared a cluster id never bootstraps with another one.
      return formation.phase === 'unformed' ? undefined : clusterTag(formation.clusterId);
    },
    point: (partition, deadlineAt, keys) => {
      const scope = keys === undefined ? ({ reportsLocks: true } as const) : { keys };
      return router.execute({ type: 'point', partition, ...scope }, { route: 'forward', hops: 0, deadlineAt });
    },
  });
  const transfers = new LeaderTransfers(ports);
  const { statusTimeoutMs } = config.limits;
  const reports = (): Promise<StatusReports> =>
    collectStatus({ nodeId, map, transport: reachable, statusTimeoutMs, local: () => hosted.statuses() });
  const figures = (): NodeFigures | undefined => {
    const measured = parts.figures?.();
    const transactions = { conflicts: hosted.lockWaits, ...hosted.replicas.unresolvedTransactions() };
    return measured && { ...measured, disk: disks.space, transactions, auth: metadata?.auth.figures() };
  };
  const monitor = new ClusterMonitor({ ...ports, statusTimeoutMs, events, figures });
  const contacts = new Map<NodeId, string>();
  const connect = (): void => {
    const peers = new Map(dialList(map, config).map((target) => [target.nodeId, target]));
    for (const [peer, address] of contacts) peers.set(peer, { nodeId: peer, ...hostAndPort(address) });
    transport.setPeers([...peers.values()]);
  };
  const audit = new AuditLog({ logger: parts.auditLogger ?? logger, clock, linesMax: config.auth.auditLinesMax });
  const metadataHost = new MetadataHost({
    audit,
    config,
    map,
    state: records,
    groups: host.groups,
    knowledge: ports,
    transfers,
    reports,
    identity,
    knownTokens: parts.knownTokens,
    levels,
    founding,
    clock,
    logger,
    onFailure,
    lookAround: () => hosted.lifecycle.checkUnplaced(),
    ownSerial: () => parts.ownSerial?.(),
    isLow: (peer) => disks.low.has(peer),
    contact: (peer, address) => {
      if (address === undefined) contacts.delete(peer);
      else contacts.set(peer, address);
      connect();
    },
  });
  metadata = metadataHost;
  host.leavesBy((request, deadlineAt) => metadataHost.control.leave(request, deadlineAt));
  map.onChange(connect);
  map.onAnnounced(connect);
  onExclusionsChanged(map, () => void clock.after(dropExcludedAfterMs, () => transport.dropExcluded?.()));
  host.onLeaderChanged((partition) => {
    router.leaderChanged(partition);
    transfers.leaderChanged(partition);
    metadataHost.leaderChanged(partition);
    events.leaderChanged(partition, hosted.replicas.replica(partition));
  });
  const formation = new Formation({
    store: identity,
    supportedLevel,
    transport,
    clock,
    founding,
    founders: map.founding.nodes.map((node) => node.nodeId),
    drawClusterId: parts.drawClusterId,
    limits: config.limits,
    onWaiting: (reason) => logger.info(`bootstrap: ${reason}`),
  });
  const cuts = new CutSource({
    replica: (partition) => hosted.replicas.replica(partition),
    clock,
    config,
    onDamage: (error) => hosted.fail(error),
  });
  const backups = new BackupCoordinator({ ...ports, router, source: cuts, random, drawId: parts.drawClusterId });
  const server = new RpcServer();
  backups.register(server);
  for (const subsystem of [router, transfers, host, formation, metadataHost, disks, merges, changes, history]) {
    subsystem?.register(server);
  }
  monitor.register(server);
  announcements?.register(server);
  server.register(statusRpc, () => hosted.statuses());
  registerLeaving(server, identity, (peer) => hosted.peers.markLeaving(peer));
  requests = server;
  connect();
  const { rebuild, onWhole = () => undefined } = parts;
  const rebuilding = rebuild && new Rebuilding({ map, nodeId, note: rebuild, logger, onWhole });
  const checkSuperseded = (): void => {
    if (isSuperseded(map, { nodeId, incarnation })) parts.onSuperseded?.();
  };
  map.onChange(checkSuperseded);
  checkSuperseded();
  const backend = new NodeKvBackend({
    map,
    levels,
    router,
    watches,
    admission: parts.admission,
    refusal: (partition) => hosted.replicas.refusal(partition),
    appliedRead: (partition, key, lease) => hosted.replicas.appliedRead(partition, key, lease),
  });
  const servicePorts = { backend, clock, limits: config.limits, frameBytesMax: config.transport.frameBytesMax, quotas };
  const resolver: Resolver = new Resolver(servicePorts);
  const reaper: LeaseReaper = new LeaseReaper(servicePorts);
  const { auth } = metadataHost;
  const admin = new NodeAdmin({
    map,
    missing: () =>
      [rebuilding?.reason(), hosted.quarantined.reason(), auth.unreadyReason()].filter(
        (reason) => reason !== undefined,
      ),
    connectivity: () => connectivityProblems(transport.statistics?.() ?? [], advertised?.peer ?? ''),
    hints,
    host,
    transfers,
    metadata: metadataHost,
    monitor,
    levels,
    reports,
    identity,
    clock,
    disks,
  });
  const backup = { backend: backups, limits: config.backup };
  let halted = false;
  let isClosing = false;
  const restore = new RestoreHost({
    ...ports,
    metadata: records,
    storage,
    isStopped: () => halted || isClosing,
    onDamage: (error) => hosted.fail(error),
  });
  restore.register(server);
  const services = createServices({ kv: servicePorts, admin, auth, backup, restore, policy: auth.cache, audit });
  const { firstReady } = host.readiness;
  const stopReadinessLog = advertised && logWhileNotReady(() => admin.readiness(), clock, logger);
  const halt = (): void => {
    halted = true;
    admin.shutDown();
    backend.shutDown();
    services.backups.stop();
    cuts.stop();
    // Refuse new peer requests, without waiting for those in flight.
    void server.drain();
    hosted.halt();
  };
  const checkRemoved = (): void => {
    if (halted || isClosing || !isRemoved(map, identity)) return;
    admin.leave(removalAdvice(nodeId));
    halt();
    identity.saveMap(map.changesSince(0));
    parts.onRemoved?.();
  };
  map.onChange(checkRemoved);
  checkRemoved();
  disks
    .start()
    .then(() => formation.start())
    .then((result) => begin(result, { transport, host, metadata: metadataHost, onFailure }))
    .catch(onFailure);

  return {
    services,
    kv: services.kv,
    admin,
    servicePorts,
    ready: auth.cache.required ? auth.cache.confirmed.then(() => firstReady) : firstReady,
    handOver() {
      stopReadinessLog?.();
      admin.leave();
      return hosted.handOver(nonce);
    },
    replica: (partition) => hosted.replicas.replica(partition),
    readings: () => ({
      ready: admin.readiness().ready,
      partitions: map.partitions.length + 1,
      ...hosted.readings(),
      pendingBytes: storage.pendingBytes(),
      writesUnderWay: parts.admission.underWay,
      writesUnderWayMax: parts.admission.underWayMax,
      watchers: watches.watchers,
      watchQueuedBytes: watches.queuedBytes,
      leasesActive: hosted.replicas.all().reduce((sum, replica) => sum + replica.activeLeases(), 0),
      leasesExpired: reaper.expired,
      transactions: { ...services.kv.transactions.coordinator.counts, ...hosted.replicas.unresolvedTransactions() },
      lockWaiters: services.kv.locks.waiters,
      quotaRefusals: quotas.refusals,
      lockGrants: services.kv.locks.grants,
      backups: { succeededAt: backups.succeededAt, open: cuts.openCuts },
      featureLevels: levels.report(),
      replication: replicationStatus(map),
      restoredKeys: services.restores.importedKeys,
      revokedCertificates: map.revoked.length,
      auth: {
        ...auth.figures(),
        policyAgeMs: auth.cache.ageMs(),
        requests: services.access.requests,
        auditSuppressed: audit.suppressed,
      },
      peers: (transport.statistics?.() ?? []).map((peer) => ({
        ...peer,
        queuedBytes: peer.queuedBytes + peer.bulkQueuedBytes,
      })),
    }),
    halt,
    async close() {
      isClosing = true;
      admin.shutDown();
      backend.shutDown();
      services.backups.stop();
      cuts.stop();
      stopReadinessLog?.();
      announcements?.stop();
      formation.stop();
      metadataHost.stop();
      // A halted node responds to nothing, so its peers have to retry elsewhere.
      if (!halted) await drained(server, clock, config.limits.drainTimeoutMs);
      await hosted.stop();
      disks.stop();
      await transport.close();
    },
  };
}

/** Waits until the peer requests in flight have completed and their responses are sent. */
async function drained(requests: RpcServer, clock: Clock, timeoutMs: number): Promise<void> {
  const pause = (ms: number): Promise<void> => new Promise((resolve) => void clock.after(ms, resolve));
  await Promise.race([requests.drain(), pause(timeoutMs)]);
  await pause(1);
}

interface Founded {
  readonly transport: NodeTransport;
  readonly host: GroupHost;
  readonly metadata: MetadataHost;
  readonly onFailure: (error: unknown) => void;
}

/** Safety: Raft starts only in a bootstrapped cluster. The bootstrap protocol depends on that. */
function begin(result: FormationResult, { transport, host, metadata, onFailure }: Founded): void {
  switch (result.type) {
    case 'formed':
      transport.setClusterId(result.clusterId);
      host.start();
      metadata.start();
      return;
    case 'in_doubt':
      onFailure(result.mayJoin ? new EmptiedDirectory(result.message) : new Error(result.message));
      return;
    case 'refused':
      onFailure(new Error(result.message));
      return;
    case 'stopped':
      return;
  }
}

function foundingOf({ bootstrap }: Config): string {
  assert(bootstrap !== undefined, 'a node that has not joined a cluster has a bootstrap configuration');
  return canonicalFounding(bootstrap);
}

function bootstrapOf(founding: string): BootstrapConfig {
  const parsed = parseFounding(founding);
  if (parsed.type === 'unreadable') throw new Error(`invalid bootstrap member list: ${parsed.reason}`);
  return parsed.bootstrap;
}
