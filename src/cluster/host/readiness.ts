/** Whether their leaders replicate to a node's replicas. The metadata group does not count: data is served without it. */
import type { Readiness } from '../admin/status-types.ts';
import { metadataPartition } from '../map/records.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Replica } from '../replica/replica.ts';
import type { ReplicationWatch } from './replication-watch.ts';

export interface GroupReadinessOptions {
  /** The partitions that this node expects to host when it starts. */
  readonly expected: Iterable<PartitionId>;
  readonly replicas: () => readonly Pick<Replica, 'partition' | 'removed' | 'isUnverified' | 'leader'>[];
  readonly replication: Pick<ReplicationWatch, 'isCutOffFrom' | 'laggingHere'>;
  readonly isStarted: () => boolean;
}

export class GroupReadiness {
  /** Resolves once every expected partition has had a leader or turned out not to be hosted here. */
  readonly firstReady: Promise<void>;
  readonly #options: GroupReadinessOptions;
  readonly #awaited: Set<PartitionId>;
  #resolve: () => void = () => undefined;

  constructor(options: GroupReadinessOptions) {
    this.#options = options;
    this.#awaited = new Set(options.expected);
    this.#awaited.delete(metadataPartition);
    this.firstReady = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    if (this.#awaited.size === 0) this.#resolve();
  }

  stopAwaiting(partition: PartitionId): void {
    if (this.#awaited.delete(partition) && this.#awaited.size === 0) this.#resolve();
  }

  check(): Readiness {
    const { replication } = this.#options;
    if (!this.#options.isStarted()) {
      return { ready: false, reasons: ['the cluster is not formed: waiting for the other initial members'] };
    }
    const leaderless: PartitionId[] = [];
    const unverified: PartitionId[] = [];
    const cutOff = new Set<NodeId>();
    for (const replica of this.#options.replicas()) {
      if (replica.partition === metadataPartition || replica.removed) continue;
      const leader = replica.leader()?.nodeId;
      if (leader === undefined) leaderless.push(replica.partition);
      else if (replication.isCutOffFrom(leader)) cutOff.add(leader);
      else if (replica.isUnverified) unverified.push(replica.partition);
    }
    const reasons: string[] = [];
    if (leaderless.length > 0) reasons.push(`no leader is known for partitions ${leaderless.join(', ')}`);
    if (unverified.length > 0) {
      reasons.push(`the log is not yet verified against the leader for partitions ${unverified.join(', ')}`);
    }
    if (cutOff.size > 0) {
      reasons.push(`the link to the leaders on ${[...cutOff].sort().join(', ')} does not work in both directions`);
    }
    const lagging = replication.laggingHere().filter((partition) => partition !== metadataPartition);
    if (lagging.length > 0) reasons.push(`this node has not caught up in partitions ${lagging.join(', ')}`);
    return { ready: reasons.length === 0, reasons };
  }
}
