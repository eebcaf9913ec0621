import { useState } from 'preact/hooks';
import type { Partition, Replica } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { isFailed, isLagging, isUnavailable } from '../cluster/health.ts';
import { LoadFigure, useLoadSpread } from '../cluster/load-parts.tsx';
import { NodeLink } from '../cluster/node-link.tsx';
import { ReplicaCells, replicaColumns } from '../cluster/replica-cells.tsx';
import { formatBytes, formatCount, plural } from '../format.ts';
import { useAccess } from '../session/access.ts';
import { Button, Empty, Panel, Status, Table } from '../ui/parts.tsx';

interface Held {
  readonly partition: Partition;
  readonly replica: Replica;
}

const rowsMax = 50;

/** The replicas on one node, those with a problem first, and then the hot ones. */
export function ReplicasPanel({ nodeId }: { readonly nodeId: string }) {
  const { cluster, partitions } = useCluster();
  const { isMonitor } = useAccess();
  const [showsAll, setShowsAll] = useState(false);
  const spread = useLoadSpread();
  const severity = ({ partition, replica }: Held): number => {
    if (isUnavailable(partition)) return 3;
    return isFailed(replica) || isLagging(replica) ? 2 : Number(spread?.hot.includes(partition.id) === true);
  };
  const held = partitions
    .flatMap((partition) =>
      partition.replicas.filter((replica) => replica.nodeId === nodeId).map((replica) => ({ partition, replica })),
    )
    .toSorted((one, other) => severity(other) - severity(one));
  const leads = held.filter(({ partition }) => partition.leader === nodeId).length;
  const holdsMetadata = cluster?.nodes.find((node) => node.nodeId === nodeId)?.holdsMetadata === true;
  const emptyText = `This node holds ${holdsMetadata ? 'only a replica of the metadata group' : 'no replicas'}.`;
  return (
    <Panel
      title="Replicas"
      class="replicas"
      summary={held.length > 0 && `${plural(held.length, 'partition')}, leads ${formatCount(leads)}`}
    >
      {held.length === 0 ? (
        <Empty>{partitions.length === 0 ? <Loading /> : emptyText}</Empty>
      ) : (
        <Table
          label={`Replicas on ${nodeId}`}
          columns={[
            'Partition',
            ...replicaColumns,
            ['Leader', 'wide'],
            isMonitor && ['Size', 'number wide'],
            !!spread && ['Ops/s', 'number'],
          ]}
        >
          {held.slice(0, showsAll ? undefined : rowsMax).map(({ partition, replica }) => (
            <tr key={partition.id}>
              <th scope="row">{partition.id}</th>
              <ReplicaCells partition={partition} replica={replica} />
              <td class="wide">
                {partition.leader === null ? <Status tone="bad">none</Status> : <NodeLink id={partition.leader} />}
              </td>
              {isMonitor && (
                <td class="number wide">{partition.bytes === undefined ? '–' : formatBytes(partition.bytes)}</td>
              )}
              {spread && (
                <td class="number">
                  <LoadFigure id={partition.id} spread={spread} />
                </td>
              )}
            </tr>
          ))}
        </Table>
      )}
      {held.length > rowsMax && (
        <div class="panel-foot">
          <Button kind="small" onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? `Show the first ${rowsMax}` : `Show all ${formatCount(held.length)}`}
          </Button>
        </div>
      )}
    </Panel>
  );
}
