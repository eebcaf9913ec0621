import { useState } from 'preact/hooks';
import type { Partition } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { isFailed, isLagging, isUnavailable, needsAttention } from '../cluster/health.ts';
import { formatBytes, formatCount } from '../format.ts';
import { TransferDialog } from '../operations/transfer-dialog.tsx';
import { useAccess } from '../session/access.ts';
import { Button, Check, Empty, Facts, Panel, Status, Table } from '../ui/parts.tsx';
import { Matrix, MatrixLegend, replicaState } from './matrix.tsx';

/** A cluster can have 4,096 partitions, too many to redraw every two seconds. */
const pagePartitions = 256;

export function PartitionsPanel() {
  const { cluster, partitions } = useCluster();
  const [selectedId, select] = useState<number>();
  const [onlyProblems, setOnlyProblems] = useState(false);
  const [wantedPage, setPage] = useState(0);
  const nodes = cluster?.nodes.filter(({ state }) => state !== 'removed').map(({ nodeId }) => nodeId) ?? [];
  const listed = onlyProblems ? partitions.filter(needsAttention) : partitions;
  const pages = Math.max(1, Math.ceil(listed.length / pagePartitions));
  const page = Math.min(wantedPage, pages - 1);
  const shown = listed.slice(page * pagePartitions, (page + 1) * pagePartitions);
  const selected = partitions.find(({ id }) => id === selectedId);
  const available = partitions.filter((partition) => !isUnavailable(partition)).length;
  return (
    <Panel
      title="Partitions"
      summary={partitions.length > 0 && `${formatCount(available)} of ${formatCount(partitions.length)} available`}
      actions={
        <Check checked={onlyProblems} onToggle={setOnlyProblems}>
          Only problems
        </Check>
      }
    >
      {shown.length === 0 ? (
        <Empty>{partitions.length === 0 ? 'Loading…' : 'No partition has a problem.'}</Empty>
      ) : (
        <div class="padded stack">
          <Matrix
            nodes={nodes}
            partitions={shown}
            selected={selected}
            onSelect={(id) => select(id === selectedId ? undefined : id)}
          />
          <div class="row">
            <MatrixLegend />
            <small class="grow end">
              {pages > 1 ? `Page ${page + 1} of ${pages}` : 'Select a partition for details'}
            </small>
            {pages > 1 && (
              <>
                <Button kind="small" onClick={() => setPage((page + pages - 1) % pages)}>
                  Previous
                </Button>
                <Button kind="small" onClick={() => setPage((page + 1) % pages)}>
                  Next
                </Button>
              </>
            )}
          </div>
        </div>
      )}
      {selected && <PartitionDetail partition={selected} />}
    </Panel>
  );
}

function PartitionDetail({ partition }: { readonly partition: Partition }) {
  const { isAdmin } = useAccess();
  const [isTransferring, setTransferring] = useState(false);
  const { id, leader, term, commitIndex, keys, bytes, replicas } = partition;
  return (
    <div class="partition-detail">
      <div class="padded stack">
        <div class="row">
          <h3 class="grow">Partition {id}</h3>
          {isAdmin && (
            <Button kind="small" onClick={() => setTransferring(true)}>
              Transfer leadership…
            </Button>
          )}
        </div>
        <Facts
          rows={{
            Leader: leader ?? 'none',
            Term: formatCount(term),
            'Commit index': formatCount(commitIndex),
            Keys: keys === undefined ? undefined : formatCount(keys),
            Size: bytes === undefined ? undefined : formatBytes(bytes),
          }}
        />
      </div>
      <Table label={`Replicas of partition ${id}`} columns={['Node', 'Role', 'State', ['Entries behind', 'number']]}>
        {replicas.map((replica) => (
          <tr key={replica.nodeId}>
            <th scope="row">{replica.nodeId}</th>
            <td>{replica.role}</td>
            <td>
              <Status tone={isFailed(replica) ? 'bad' : isLagging(replica) ? 'warn' : 'good'}>
                {replicaState(replica)}
              </Status>
            </td>
            <td class="number">{formatCount(replica.lag)}</td>
          </tr>
        ))}
      </Table>
      {isTransferring && <TransferDialog initialPartition={id} onClose={() => setTransferring(false)} />}
    </div>
  );
}
