/** Collects a node's current readings for its metrics. */
import { countBrokenLinks, localSurvival, peerRoundTrips } from '../../../cluster/admin/local-view.ts';
import { replicationStatus } from '../../../cluster/admin/status.ts';
import type { NodeReadings } from '../../metrics/ports.ts';
import type { WiredServices } from './services.ts';
import { peerStatistics } from './peers.ts';
import type { Subsystems } from './subsystems.ts';

export function nodeReadings(subsystems: Subsystems, { services, admin, reaper }: WiredServices): NodeReadings {
  const { parts, map, levels, transport, quotas, host, watches, audit, cuts, backups } = subsystems;
  const { auth } = subsystems.metadata;
  const finished = map.splits.filter(({ phase }) => phase === 'done').length;
  const splitsAbandoned = { cancelled: 0, disk: 0 };
  for (const { cause } of map.abandoned) if (cause !== undefined) splitsAbandoned[cause] += 1;
  const peers = peerStatistics(subsystems);
  const troubles = host.replication.troubles();
  return {
    ready: admin.readiness().ready,
    isWaitingToStop: ['waiting', 'shutdown'].includes(subsystems.stopGuard.intent()),
    partitions: map.partitions.length + 1,
    splits: { running: map.splits.length - finished, finished },
    splitsAbandoned,
    waitingChanges: subsystems.metadata.waitingChanges(),
    ...host.readings(),
    partitionCounts: host.replicas.counters.counts(),
    pendingBytes: parts.storage.pendingBytes(),
    disk: subsystems.disks.space,
    diskFreeBytesMin: parts.config.storage.diskFreeBytesMin,
    prefetches: parts.storage.prefetcher.counts,
    writesUnderWay: parts.admission.inFlight,
    writesUnderWayMax: parts.admission.inFlightMax,
    watchers: watches.watchers,
    watchQueuedBytes: watches.queuedBytes,
    leasesActive: host.replicas.all().reduce((sum, replica) => sum + replica.activeLeases(), 0),
    leasesExpired: reaper.expired,
    transactions: { ...services.kv.transactions.coordinator.counts, ...host.replicas.unresolvedTransactions() },
    rangeChecks: services.kv.transactions.ranges.counts,
    atomicReads: services.kv.transactions.reads,
    lockWaiters: services.kv.locks.waiters,
    quotaRefusals: quotas.refusals,
    lockGrants: services.kv.locks.grants,
    backups: {
      succeededAt: backups.succeededAt,
      storedAt: backups.storedAt,
      isContinuousRequested: backups.isContinuousRequested,
      open: cuts.openCuts,
    },
    instantReads: {
      instants: services.kv.snapshots?.counts ?? {},
      expiredReads: services.kv.snapshots?.expiredReads ?? 0,
      openViews: subsystems.viewRegistry.openViews,
      closed: subsystems.viewRegistry.closed,
      cuts: subsystems.sharedCuts.counts,
    },
    featureLevels: levels.report(),
    replication: replicationStatus(map),
    survival: localSurvival(subsystems, troubles),
    brokenLinks: countBrokenLinks(subsystems, { peers, troubles }),
    roundTripsMs: peerRoundTrips(subsystems),
    unfitToLead: host.fitness.verdicts(),
    restoredKeys: services.restores.importedKeys,
    revokedCertificates: map.revoked.length,
    auth: {
      ...auth.figures(),
      policyAgeMs: auth.cache.ageMs(),
      requests: services.access.requests,
      auditSuppressed: audit.suppressed,
    },
    sentToPeers: transport.sent?.() ?? { messages: 0, writes: 0, bytes: 0 },
    peers: peers.map((peer) => ({
      ...peer,
      queuedBytes: peer.queuedBytes + peer.bulkQueuedBytes,
    })),
  };
}
