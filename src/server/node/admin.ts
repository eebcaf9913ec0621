/** Implements `AdminBackend` on the parts of a node. */
import { featureRefusal, type Feature } from '../../base/feature-levels.ts';
import type { NodeLevels } from '../../cluster/features/node-levels.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { LeaderHints } from '../../cluster/routing/hints.ts';
import type { LeaderTransfers } from '../../cluster/admin/leader-transfer.ts';
import type { ClusterEvent } from '../../cluster/admin/events.ts';
import type { ClusterHistory } from '../../cluster/admin/history.ts';
import type { ClusterMonitor } from '../../cluster/admin/monitor.ts';
import type { NodeStats } from '../../cluster/admin/node-stats.ts';
import type { LiveMap } from '../../cluster/map/live-map.ts';
import {
  clusterStatus,
  locateKey,
  metadataStatus,
  partitionStatuses,
  type StatusReports,
} from '../../cluster/admin/status.ts';
import type {
  CertificateStatus,
  ChangeOptions,
  ClusterChange,
  ClusterChangeOutcome,
  OperationsOutcome,
} from '../../cluster/admin/change-types.ts';
import type { ClusterStatus, KeyLocation, PartitionStatus, Readiness } from '../../cluster/admin/status-types.ts';
import type { TransferOutcome } from '../../cluster/admin/transfer-types.ts';
import type { AdminBackend } from '../service/admin-backend.ts';
import type { DiskWatch } from './admission/disk-watch.ts';
import type { GroupHost } from './groups/group-host.ts';
import type { MetadataHost } from './metadata-host.ts';
import type { FinalizeOutcome } from '../../cluster/features/upgrade.ts';
import type { UpgradeStatus } from '../../cluster/features/upgrade-status.ts';

export interface NodeAdminOptions {
  readonly map: LiveMap;
  /** Reasons for not being ready other than missing leaders: data that is not rebuilt, or an unconfirmed policy. */
  readonly missing: () => readonly string[];
  /** Problems with peer connections. They explain a node that is not ready, but do not make it so. */
  readonly connectivity: () => readonly string[];
  readonly hints: LeaderHints;
  readonly host: GroupHost;
  readonly transfers: LeaderTransfers;
  readonly metadata: MetadataHost;
  readonly monitor: ClusterMonitor;
  readonly levels: Pick<NodeLevels, 'activeOrUnknown'>;
  readonly reports: () => Promise<StatusReports>;
  readonly identity: IdentityStore;
  readonly clock: Clock;
  readonly disks: Pick<DiskWatch, 'low'>;
}

/** An older controller would ignore a new factor and move replicas back. An older node would ignore a revocation. */
const changeFeatures: Partial<Record<ClusterChange['type'], Feature>> = {
  set_replicas: 'replicas',
  revoke_certificate: 'certificateRevocation',
};

export class NodeAdmin implements AdminBackend {
  readonly nodeId: NodeId;
  readonly #options: NodeAdminOptions;
  #clusterId: string | undefined;
  /** Why the node will not become ready again. */
  #leaving: string | undefined;
  #shuttingDown = false;

  constructor(options: NodeAdminOptions) {
    this.#options = options;
    this.nodeId = options.identity.identity().nodeId;
  }

  clusterId(): string | undefined {
    if (this.#clusterId === undefined) {
      const { formation } = this.#options.identity.identity();
      if (formation.phase === 'formed') this.#clusterId = formation.clusterId;
    }
    return this.#clusterId;
  }

  nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  locate(key: Uint8Array): KeyLocation {
    return locateKey(this.#options.map, key, (partition) => this.#leader(partition));
  }

  async clusterStatus(): Promise<ClusterStatus> {
    const { map, identity } = this.#options;
    const { clusterName } = identity.identity();
    const clusterId = this.clusterId() ?? '';
    return clusterStatus({ clusterId, name: clusterName }, map, await this.#options.reports());
  }

  async partitionStatus(): Promise<readonly PartitionStatus[]> {
    return partitionStatuses(this.#options.map, await this.#options.reports());
  }

  stats(): Promise<readonly NodeStats[]> {
    return this.#options.monitor.stats();
  }

  history(lastMs: number): Promise<ClusterHistory> {
    return this.#options.monitor.history(lastMs);
  }

  events(limit: number): Promise<readonly ClusterEvent[]> {
    return this.#options.monitor.events(limit);
  }

  readiness(): Readiness {
    if (this.#leaving !== undefined) return { ready: false, reasons: [this.#leaving] };
    const { host, missing, connectivity, disks } = this.#options;
    const reasons = [...host.readiness.check().reasons, ...missing()];
    const warnings = [...disks.low.values()];
    return {
      ready: reasons.length === 0,
      reasons: reasons.length === 0 ? reasons : [...reasons, ...connectivity()],
      ...(warnings.length === 0 ? {} : { warnings }),
    };
  }

  transferLeadership(partition: PartitionId, to: NodeId, deadlineAt: number): Promise<TransferOutcome> {
    if (this.#shuttingDown) {
      return Promise.resolve({ type: 'no_leader', partition, detail: 'this node is shutting down; try another node' });
    }
    return this.#options.transfers.transfer({ partition, to, deadlineAt });
  }

  changeCluster(change: ClusterChange, options: ChangeOptions): Promise<ClusterChangeOutcome> {
    if (this.#shuttingDown)
      return Promise.resolve({ type: 'no_leader', detail: 'this node is shutting down; try another node' });
    const { levels, metadata } = this.#options;
    const feature = changeFeatures[change.type];
    const refused = feature && featureRefusal(feature, levels.activeOrUnknown());
    if (refused !== undefined) return Promise.resolve({ type: refused.code, detail: refused.detail });
    return metadata.control.change(change, options);
  }

  operations(deadlineAt: number): Promise<OperationsOutcome> {
    return this.#options.metadata.control.operations(deadlineAt);
  }

  certificates(): Promise<CertificateStatus> {
    return this.#options.metadata.revocations.status();
  }

  upgradeStatus(): Promise<UpgradeStatus> {
    return this.#options.metadata.upgrade.status();
  }

  finalizeUpgrade(deadlineAt: number): Promise<FinalizeOutcome> {
    if (this.#shuttingDown)
      return Promise.resolve({ type: 'no_leader', detail: 'this node is shutting down; try another node' });
    return this.#options.metadata.upgrade.finalize(deadlineAt);
  }

  async metadataStatus(): Promise<PartitionStatus> {
    return metadataStatus(this.#options.map, await this.#options.reports());
  }

  /** Fails the readiness check so that load balancers avoid this node. Requests are still served. */
  leave(reason = 'the node is shutting down'): void {
    this.#leaving ??= reason;
  }

  /** Refuses all further changes. */
  shutDown(): void {
    this.leave();
    this.#shuttingDown = true;
  }

  #leader(partition: PartitionId): NodeId | undefined {
    const { host, hints } = this.#options;
    return (host.replicas.leader(partition) ?? hints.get(partition))?.nodeId;
  }
}
