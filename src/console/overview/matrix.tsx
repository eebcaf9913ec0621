/**
 * The partition by node matrix. Each partition is a column of cells, and the columns wrap into bands. For the keyboard
 * and for screen readers it is one list box, with a partition per option.
 */
import { useRef } from 'preact/hooks';
import { outOfSync } from '../../topology/status-layout.ts';
import type { Partition } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { isFailed, isLagging, isUnavailable, knownLag } from '../cluster/health.ts';
import { describeLoad, LoadBar } from '../cluster/load-parts.tsx';
import type { LoadSpread } from '../cluster/load.ts';
import { replicaState } from '../cluster/replica-cells.tsx';
import { formatCount } from '../format.ts';
import { nodeHref } from '../route.ts';
import { useWidth } from '../ui/use-width.ts';

interface MatrixProps {
  readonly nodes: readonly string[];
  readonly partitions: readonly Partition[];
  /** Adds a row of bars above the cells. */
  readonly spread: LoadSpread | undefined;
  readonly selected: Partition | undefined;
  /** Also called for a click on the selected partition, which deselects it. */
  readonly onSelect: (id: number) => void;
}

/** In CSS pixels. A compact column has no room for its lag or its partition's id. */
const labelWidth = 44;
const columnWidthMin = { roomy: 36, compact: 11 };
const roomyPartitionsMax = 48;
const compactLabelEvery = 8;

export function Matrix({ nodes, partitions, spread, selected, onSelect }: MatrixProps) {
  const { down } = useCluster();
  const frame = useRef<HTMLDivElement>(null);
  const density = partitions.length > roomyPartitionsMax ? 'compact' : 'roomy';
  const fitting = Math.max(1, Math.floor((useWidth(frame) - labelWidth) / columnWidthMin[density]));
  const columns =
    density === 'roomy'
      ? Math.ceil(partitions.length / Math.ceil(partitions.length / fitting))
      : Math.max(1, Math.floor(fitting / compactLabelEvery)) * compactLabelEvery;
  const bands = Array.from({ length: Math.ceil(partitions.length / columns) }, (_, band) =>
    partitions.slice(band * columns, (band + 1) * columns),
  );

  function onKeyDown(event: KeyboardEvent): void {
    if (event.key === 'Escape' && selected) return onSelect(selected.id);
    const at = partitions.findIndex(({ id }) => id === selected?.id);
    const targets: Record<string, number> = {
      ArrowLeft: at - 1,
      ArrowRight: at + 1,
      ArrowUp: at - columns,
      ArrowDown: at + columns,
      Home: 0,
      End: partitions.length - 1,
    };
    const target = targets[event.key];
    if (target === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    const next = partitions[at === -1 && event.key !== 'End' ? 0 : target];
    if (next !== undefined && next !== selected) onSelect(next.id);
  }

  return (
    <div
      ref={frame}
      class={`matrix ${density} ${spread ? 'with-load' : ''}`}
      style={{ '--columns': String(columns), '--label-width': `${labelWidth}px` }}
      role="listbox"
      aria-label="Partitions by node"
      aria-activedescendant={selected && partitions.includes(selected) ? optionId(selected) : undefined}
      tabIndex={0}
      onKeyDown={onKeyDown}
    >
      {bands.map((band, index) => (
        <div key={index} class="band">
          <div class="column names" aria-hidden="true">
            {spread && <span class="load-name">ops/s</span>}
            <span />
            {nodes.map((node) => (
              // The keyboard reaches the same links in the table of nodes.
              <a key={node} href={nodeHref(node)} title={node} tabIndex={-1}>
                {node}
              </a>
            ))}
          </div>
          {band.map((partition, place) => (
            <div
              key={partition.id}
              id={optionId(partition)}
              class={isUnavailable(partition) ? 'column unavailable' : 'column'}
              role="option"
              aria-selected={partition === selected}
              title={describe(partition, spread, down)}
              aria-label={describe(partition, spread, down)}
              onClick={() => onSelect(partition.id)}
            >
              {spread && <LoadBar id={partition.id} spread={spread} />}
              <span class="id" data-text={density === 'roomy' || place % compactLabelEvery === 0 ? partition.id : ''} />
              {nodes.map((node) => cell(partition, node, down))}
            </div>
          ))}
        </div>
      ))}
    </div>
  );
}

const optionId = ({ id }: Partition): string => `partition-${id}`;
const compactNumber = new Intl.NumberFormat('en', { notation: 'compact' });

function cell(partition: Partition, node: string, down: readonly string[]) {
  const replica = partition.replicas.find(({ nodeId }) => nodeId === node);
  if (replica === undefined) return <span class="cell" />;
  if (replicaState(replica, down) === 'down') return <span class="cell down" />;
  const kind = isFailed(replica)
    ? 'failed'
    : (isLagging(replica) && replica.role !== 'learner') || outOfSync(partition).includes(replica.nodeId)
      ? 'lagging'
      : replica.role;
  const lag = knownLag(partition, replica) ?? 0;
  return <span class={`cell ${kind}`} data-lag={lag > 0 ? `−${compactNumber.format(lag)}` : undefined} />;
}

function describe(partition: Partition, spread: LoadSpread | undefined, down: readonly string[]): string {
  const replicas = partition.replicas.map((replica) => {
    const lag = knownLag(partition, replica) ?? 0;
    const behind = lag > 0 ? ` ${formatCount(lag)} behind` : '';
    return `${replica.nodeId} ${replica.state === 'ok' ? replica.role + behind : replicaState(replica, down)}`;
  });
  const load = spread === undefined ? '' : `; ${describeLoad({ id: partition.id, spread })}`;
  return `Partition ${partition.id}${isUnavailable(partition) ? ', unavailable' : ''}: ${replicas.join(', ')}${load}`;
}

export function MatrixLegend() {
  const kinds = {
    leader: 'Leader',
    follower: 'Follower',
    learner: 'Learner',
    lagging: 'Lagging',
    down: 'Down',
    failed: 'Failed',
  };
  return (
    <ul class="legend compact">
      {Object.entries(kinds).map(([kind, name]) => (
        <li key={kind}>
          <span class={`cell ${kind}`} /> {name}
        </li>
      ))}
      <li>
        <span class="value">−1</span> Log entries behind the leader
      </li>
    </ul>
  );
}
