import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Partition } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { isFailed, isUnavailable, needsAttention } from '../cluster/health.ts';
import { HotPartitions, useLoadSpread } from '../cluster/load-parts.tsx';
import { NodeLink } from '../cluster/node-link.tsx';
import { ReplicaCells, replicaColumns } from '../cluster/replica-cells.tsx';
import { groupByZone } from '../cluster/zones.ts';
import { formatBytes, formatCount, formatNumber } from '../format.ts';
import { TransferDialog } from '../operations/transfer-dialog.tsx';
import { useAccess } from '../session/access.ts';
import { Button, Check, Empty, Facts, Panel, Table } from '../ui/parts.tsx';
import { Matrix, MatrixLegend } from './matrix.tsx';

/** A cluster can have 4,096 partitions, too many to redraw every two seconds. */
const pagePartitions = 256;

export function PartitionsPanel() {
  const { cluster, partitions, error } = useCluster();
  const spread = useLoadSpread();
  const [selectedId, select] = useState<number>();
  const [onlyProblems, setOnlyProblems] = useState(false);
  const [wantedPage, setPage] = useState(0);
  const members = cluster?.nodes.filter(({ state }) => state !== 'removed') ?? [];
  const nodes = groupByZone(members).flatMap((group) => group.nodes.map(({ nodeId }) => nodeId));
  const listed = onlyProblems ? partitions.filter(needsAttention) : partitions;
  const pages = Math.max(1, Math.ceil(listed.length / pagePartitions));
  const page = Math.min(wantedPage, pages - 1);
  const shown = listed.slice(page * pagePartitions, (page + 1) * pagePartitions);
  const selected = partitions.find(({ id }) => id === selectedId);

  function reveal(id: number): void {
    setOnlyProblems(false);
    setPage(Math.floor(partitions.findIndex((partition) => partition.id === id) / pagePartitions));
    select(id);
  }

  return (
    <Panel
      title="Partitions"
      class={error === undefined ? 'partitions' : 'partitions outdated'}
      summary={partitions.length > 0 && `${error === undefined ? '' : 'Last known: '}${availability(partitions)}`}
      actions={
        <>
          {spread && <HotPartitions spread={spread} onSelect={reveal} />}
          <Check checked={onlyProblems} onToggle={setOnlyProblems}>
            Only problems
          </Check>
        </>
      }
    >
      {shown.length === 0 ? (
        <Empty>{partitions.length === 0 ? <Loading /> : 'No partition has a problem.'}</Empty>
      ) : (
        <div class="padded stack">
          <Matrix
            nodes={nodes}
            partitions={shown}
            spread={spread}
            selected={selected}
            onSelect={(id) => select(id === selectedId ? undefined : id)}
          />
          <div class="row">
            <MatrixLegend />
            <small class="grow end">
              {pages > 1 ? `Page ${page + 1} of ${pages}` : !selected && 'Select a partition for details'}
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
      {selected && <PartitionDetail partition={selected} hasLoad={spread?.rates.has(selected.id) === true} />}
    </Panel>
  );
}

function availability(partitions: readonly Partition[]): string {
  const available = partitions.filter((partition) => !isUnavailable(partition));
  const short = available.filter(({ replicas }) => replicas.some((one) => one.role !== 'learner' && isFailed(one)));
  const rest = short.length > 0 ? `, ${formatCount(short.length)} under-replicated` : '';
  return `${formatCount(available.length)} of ${formatCount(partitions.length)} available${rest}`;
}

function PartitionDetail({ partition, hasLoad }: { readonly partition: Partition; readonly hasLoad: boolean }) {
  const { isAdmin } = useAccess();
  const [isTransferring, setTransferring] = useState(false);
  const { id, leader, term, commitIndex, keys, bytes, replicas } = partition;
  const { readsPerSecond = 0, writesPerSecond = 0 } = useCluster().load?.get(id) ?? {};
  const frame = useRef<HTMLDivElement>(null);
  // The details open below the matrix, often out of sight. The selected column comes last, so it wins on a small screen.
  useLayoutEffect(() => {
    const column = frame.current?.parentElement?.querySelector('[aria-selected="true"]');
    for (const element of [frame.current, column]) element?.scrollIntoView({ block: 'nearest' });
  }, [id]);
  return (
    <div class="partition-detail replicas" ref={frame}>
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
            Leader: leader === null ? 'none' : <NodeLink id={leader} />,
            Term: formatCount(term),
            'Commit index': formatCount(commitIndex),
            Keys: keys === undefined ? undefined : formatCount(keys),
            Size: bytes === undefined ? undefined : formatBytes(bytes),
            'Reads/s': hasLoad ? formatNumber(readsPerSecond) : undefined,
            'Writes/s': hasLoad ? formatNumber(writesPerSecond) : undefined,
          }}
        />
      </div>
      <Table label={`Replicas of partition ${id}`} columns={['Node', ...replicaColumns]}>
        {replicas.map((replica) => (
          <tr key={replica.nodeId}>
            <th scope="row">
              <NodeLink id={replica.nodeId} />
            </th>
            <ReplicaCells partition={partition} replica={replica} />
          </tr>
        ))}
      </Table>
      {isTransferring && <TransferDialog initialPartition={id} onClose={() => setTransferring(false)} />}
    </div>
  );
}
