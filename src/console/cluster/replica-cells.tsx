/** Describes a replica, for the tables of a partition and of a node. */
import { outOfSync } from '../../topology/status-layout.ts';
import type { Partition, Replica } from '../api/types.ts';
import { formatCount } from '../format.ts';
import { Status } from '../ui/parts.tsx';
import { useCluster } from './cluster-state.ts';
import { isFailed, isLagging, knownLag } from './health.ts';

const stateNames: Record<Replica['state'], string> = {
  ok: 'ok',
  snapshot: 'receiving a snapshot',
  in_doubt: 'quarantined',
  stopped: 'stopped',
  unreachable: 'unreachable',
};

/** `down` lists the nodes that are down. A running node can also fail to report a replica. */
export function replicaState({ nodeId, state }: Replica, down: readonly string[]): string {
  return state === 'unreachable' && down.includes(nodeId) ? 'down' : stateNames[state];
}

export const replicaColumns = ['Role', 'State', ['Entries behind', 'number']] as const;

export function ReplicaCells({ partition, replica }: { readonly partition: Partition; readonly replica: Replica }) {
  const { down, error } = useCluster();
  const lag = knownLag(partition, replica);
  const isOutOfSync = outOfSync(partition).includes(replica.nodeId);
  const healthy = error === undefined ? 'good' : 'neutral';
  return (
    <>
      <td>{replica.state === 'unreachable' ? <span class="muted">unknown</span> : replica.role}</td>
      <td>
        <Status tone={isFailed(replica) ? 'bad' : isOutOfSync || isLagging(replica) ? 'warn' : healthy}>
          {isOutOfSync ? 'out of sync' : replicaState(replica, down)}
        </Status>
      </td>
      <td class="number">{lag === undefined ? <span class="muted">unknown</span> : formatCount(lag)}</td>
    </>
  );
}
