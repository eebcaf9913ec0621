/**
 * The status and administration of a node and its cluster, independent of any protocol. Each call that takes a
 * principal authorizes it first, and each change is audited. The others serve the public probes. See `AdminBackend` for
 * details.
 */
import type {
  CertificateStatus,
  ChangeOptions,
  ClusterChange,
  ClusterChangeOutcome,
  OperationsOutcome,
} from '../../cluster/admin/change-types.ts';
import type { ClusterEvent } from '../../cluster/admin/events.ts';
import type { ClusterHistory } from '../../cluster/admin/history.ts';
import type { NodeStats } from '../../cluster/admin/node-stats.ts';
import type { ClusterStatus, KeyLocation, PartitionStatus, Readiness } from '../../cluster/admin/status-types.ts';
import type { TransferOutcome } from '../../cluster/admin/transfer-types.ts';
import type { UpgradeStatus } from '../../cluster/features/upgrade-status.ts';
import type { FinalizeOutcome } from '../../cluster/features/upgrade.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Principal } from './access.ts';
import type { AdminBackend } from './admin-backend.ts';
import type { AccessControl } from './auth/access-control.ts';
import type { AuditLog } from './auth/audit-log.ts';
import type { Refusal } from './refusal.ts';

/** The id of the metadata group, which protocols report when a cluster change fails. */
export { metadataPartition } from '../../cluster/map/records.ts';

const changeActions = {
  add_node: 'node.add',
  remove_node: 'node.remove',
  readmit_node: 'node.readmit',
  revoke_certificate: 'certificate.revoke',
  rebalance: 'cluster.rebalance',
  set_replicas: 'cluster.replicas',
} as const;

export class AdminService {
  readonly nodeId: NodeId;
  readonly #backend: AdminBackend;
  readonly #access: AccessControl;
  readonly #audit: AuditLog;

  constructor(ports: { readonly backend: AdminBackend; readonly access: AccessControl; readonly audit: AuditLog }) {
    this.nodeId = ports.backend.nodeId;
    this.#backend = ports.backend;
    this.#access = ports.access;
    this.#audit = ports.audit;
  }

  clusterId(): string | undefined {
    return this.#backend.clusterId();
  }

  nowMs(): number {
    return this.#backend.nowMs();
  }

  readiness(): Readiness {
    return this.#backend.readiness();
  }

  locate(principal: Principal, key: Uint8Array): KeyLocation | Refusal {
    return this.#access.check(principal, 'token', 'cluster.read') ?? this.#backend.locate(key);
  }

  /** Any token may read it, because clients route their calls by it. */
  async clusterStatus(principal: Principal): Promise<ClusterStatus | Refusal> {
    return this.#access.check(principal, 'status', 'cluster.read') ?? this.#backend.clusterStatus();
  }

  /** Any token may read the ranges and leaders. Key counts and sizes need `monitor`. */
  async partitionStatus(principal: Principal): Promise<readonly PartitionStatus[] | Refusal> {
    const refused = this.#access.check(principal, 'status', 'cluster.read');
    if (refused !== undefined) return refused;
    const partitions = await this.#backend.partitionStatus();
    if (this.#access.holds(principal, 'monitor')) return partitions;
    return partitions.map(({ keys: _keys, bytes: _bytes, ...routing }) => routing);
  }

  async metadataStatus(principal: Principal): Promise<PartitionStatus | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.metadataStatus();
  }

  async stats(principal: Principal): Promise<readonly NodeStats[] | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.stats();
  }

  async history(principal: Principal, lastMs: number): Promise<ClusterHistory | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.history(lastMs);
  }

  async events(principal: Principal, limit: number): Promise<readonly ClusterEvent[] | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.events(limit);
  }

  async operations(principal: Principal, deadlineAt: number): Promise<OperationsOutcome | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.operations(deadlineAt);
  }

  async certificates(principal: Principal): Promise<CertificateStatus | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.certificates();
  }

  async upgradeStatus(principal: Principal): Promise<UpgradeStatus | Refusal> {
    return this.#access.check(principal, 'monitor', 'cluster.read') ?? this.#backend.upgradeStatus();
  }

  async transferLeadership(
    principal: Principal,
    { partition, to }: { readonly partition: PartitionId; readonly to: NodeId },
    deadlineAt: number,
  ): Promise<TransferOutcome | Refusal> {
    const change = { action: 'leader.transfer', target: String(partition) };
    return (
      this.#access.check(principal, 'admin', change.action) ??
      this.#audited(principal, change, this.#backend.transferLeadership(partition, to, deadlineAt))
    );
  }

  async changeCluster(
    principal: Principal,
    change: ClusterChange,
    options: ChangeOptions,
  ): Promise<ClusterChangeOutcome | Refusal> {
    const action = changeActions[change.type];
    const refused = this.#access.check(principal, change.type === 'add_node' ? 'join' : 'admin', action);
    if (refused !== undefined) return refused;
    const outcome = this.#backend.changeCluster(change, options);
    return options.dryRun ? outcome : this.#audited(principal, { action, target: targetOf(change) }, outcome);
  }

  async finalizeUpgrade(principal: Principal, deadlineAt: number): Promise<FinalizeOutcome | Refusal> {
    const action = 'upgrade.finalize';
    return (
      this.#access.check(principal, 'admin', action) ??
      this.#audited(principal, { action }, this.#backend.finalizeUpgrade(deadlineAt))
    );
  }

  async #audited<Outcome extends { readonly type: string }>(
    principal: Principal,
    change: { readonly action: string; readonly target?: string | undefined },
    pending: Promise<Outcome>,
  ): Promise<Outcome> {
    const actor = this.#access.actorOf(principal);
    const outcome = await pending;
    const isDone = outcome.type === 'accepted' || outcome.type === 'finalized';
    this.#audit.change({ ...change, outcome: isDone ? 'done' : outcome.type, ...actor });
    return outcome;
  }
}

function targetOf(change: ClusterChange): string | undefined {
  switch (change.type) {
    case 'add_node':
      return change.node.nodeId;
    case 'remove_node':
    case 'readmit_node':
      return change.nodeId;
    case 'revoke_certificate':
      return change.serial;
    case 'set_replicas':
      return String(change.factor);
    case 'rebalance':
      return undefined;
  }
}
