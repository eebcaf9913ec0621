/** Reads and changes the membership of the groups that this node leads. */
import type { ChangeResult, ConfigurationChange, LogIndex } from '../../core/raft/types.ts';
import type { GroupView, LocalGroups } from '../admin/group-members.ts';
import type { SnapshotHost } from '../snapshot/snapshot-host.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { HostedReplicas } from './hosted-replicas.ts';

type Transfers = Pick<SnapshotHost, 'failureOf' | 'progressOf'>;

export class LedGroups implements LocalGroups {
  readonly #hosted: HostedReplicas;
  readonly #transfers: Transfers;

  constructor(hosted: HostedReplicas, transfers: Transfers) {
    this.#transfers = transfers;
    this.#hosted = hosted;
  }

  groupView(partition: PartitionId): GroupView | undefined {
    const replica = this.#hosted.replica(partition);
    const status = replica?.status();
    if (replica === undefined || status?.role !== 'leader') return undefined;
    const { progress, lastIndex, replicaId: leader } = status;
    const { hosts } = replica.configuration().configuration;
    const others = progress
      .filter(({ replicaId }) => replicaId !== leader)
      .map(({ replicaId, matchIndex, state, recentlyActive }) => {
        const snapshotFailure = this.#transfers.failureOf(partition, (hosts.get(replicaId) ?? '') as NodeId);
        const snapshot = this.#transfers.progressOf(partition, replicaId);
        return {
          replicaId,
          matchIndex,
          state,
          recentlyActive,
          lagBytes: replica.catchUp.lagBytes(matchIndex),
          ...(snapshotFailure !== undefined && { snapshotFailure }),
          ...(snapshot !== undefined && { snapshot }),
        };
      });
    const { bytes } = replica.machineState();
    return { ...replica.configuration(), leader, lastIndex, progress: others, bytes };
  }

  changeMembers(partition: PartitionId, ifIndex: LogIndex, change: ConfigurationChange): ChangeResult | undefined {
    const replica = this.#hosted.replica(partition);
    if (replica === undefined || replica.status().role !== 'leader') return undefined;
    const { index } = replica.configuration();
    if (index === ifIndex) return replica.changeConfiguration(change);
    return { type: 'refused', reason: `the membership has changed: it was set by entry ${index}, not ${ifIndex}` };
  }
}
