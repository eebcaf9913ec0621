import type { ComponentChildren } from 'preact';
import { ApiError, connectedNode } from '../api/http.ts';
import type { Member, NodeStats } from '../api/types.ts';
import { formatBytes, formatCount, formatDuration, plural } from '../format.ts';
import { useAccess } from '../session/access.ts';
import { Panel, Status, Table, type Tone } from '../ui/parts.tsx';
import { useCluster } from './cluster-state.ts';
import { diskFreeBytesLow, isDown } from './health.ts';
import { NodeLink } from './node-link.tsx';
import { RoundTripCell, SurvivalLine, ZoneRow } from './zone-parts.tsx';
import { groupByZone } from './zones.ts';

const tones: Record<Member['state'], Tone> = {
  up: 'good',
  down: 'bad',
  joining: 'warn',
  draining: 'warn',
  removed: 'neutral',
};

interface NodesPanelProps {
  readonly rowAction?: ((node: Member) => ComponentChildren) | undefined;
}

export function NodesPanel({ rowAction }: NodesPanelProps) {
  const { cluster, stats } = useCluster();
  const { isMonitor } = useAccess();
  const hasRoundTrips = stats.some(({ roundTripsMs = {} }) => Object.keys(roundTripsMs).length > 0);
  const resources = [
    ['Disk', 'wide'],
    ['Memory', 'number wide'],
    ['Uptime', 'number wide'],
    ['Version', 'wide'],
  ] as const;
  const counts = [
    ['Leads', 'number'],
    ['Replicas', 'number wide'],
  ] as const;
  const columns = [
    'Node',
    'State',
    ...counts,
    hasRoundTrips && (['Round trips', 'number wide'] as const),
    ...(isMonitor ? resources : []),
    !!rowAction && 'Actions',
  ];
  const groups = groupByZone(cluster?.nodes ?? []);
  const hasZones = groups.some(({ zone }) => zone !== undefined);
  return (
    <Panel title="Nodes" class="nodes">
      <SurvivalLine />
      <Table label="Nodes" columns={columns}>
        {groups.map((group) => [
          hasZones && <ZoneRow {...group} columns={columns.filter(Boolean).length} />,
          group.nodes.map((node) => (
            <NodeRow key={node.nodeId} node={node} hasRoundTrips={hasRoundTrips} rowAction={rowAction} />
          )),
        ])}
      </Table>
      <TransactionSummary stats={stats} />
    </Panel>
  );
}

interface NodeRowProps extends NodesPanelProps {
  readonly node: Member;
  readonly hasRoundTrips: boolean;
}

function NodeRow({ node, hasRoundTrips, rowAction }: NodeRowProps) {
  const { isMonitor } = useAccess();
  const own = useCluster().stats.find(({ id }) => id === node.nodeId);
  const address = node.embedded === true ? 'embedded' : node.http.split('//').at(-1);
  const labels = Object.entries(node.labels)
    .filter(([name]) => name !== 'zone')
    .map(([name, value]) => `${name}=${value}`);
  return (
    <tr>
      <th scope="row">
        <strong>
          <NodeLink id={node.nodeId} />
        </strong>{' '}
        <small>{[address, ...labels].join(' · ')}</small>
        <small class="narrow">{own && resourceSummary(own)}</small>
      </th>
      <td>
        <NodeState node={node} />
      </td>
      <td class="number">{formatCount(node.leads)}</td>
      <td class="number wide">
        {formatCount(node.replicas)}
        {node.holdsMetadata && <small class="nowrap"> + metadata</small>}
      </td>
      {hasRoundTrips && <RoundTripCell stats={own} />}
      {isMonitor && <ResourceCells stats={own} />}
      {rowAction && <td class="actions">{rowAction(node)}</td>}
    </tr>
  );
}

/** While the cluster cannot be read, a node's state is only the last one known. */
export function NodeState({ node }: { readonly node: Member }) {
  const { error } = useCluster();
  const text = node.unreachable === true ? `${node.state}, down` : node.state;
  if (error === undefined) return <Status tone={isDown(node) ? 'bad' : tones[node.state]}>{text}</Status>;
  const didRespond = error instanceof ApiError && error.problem !== undefined;
  if (node.nodeId === connectedNode() && !didRespond) return <Status tone="bad">not responding</Status>;
  return <Status tone="neutral">was {text}</Status>;
}

function TransactionSummary({ stats }: { readonly stats: readonly NodeStats[] }) {
  const figures = stats.flatMap(({ transactions }) => transactions ?? []);
  if (figures.length === 0) return null;
  const sum = (name: 'conflicts' | 'unresolved'): number => figures.reduce((total, one) => total + one[name], 0);
  const oldest = `, the oldest for ${formatDuration(Math.max(...figures.map(({ oldestMs }) => oldestMs)))}`;
  return (
    <p class="panel-foot muted">
      Transactions: {plural(sum('conflicts'), 'conflict')} since the nodes started, {formatCount(sum('unresolved'))}{' '}
      unresolved
      {sum('unresolved') > 0 && oldest}
    </p>
  );
}

/** Replaces the resource columns on a narrow screen. */
function resourceSummary({ disk, memoryBytes, version }: NodeStats): string {
  if (disk === undefined || memoryBytes === undefined) return '';
  return `${formatBytes(disk.freeBytes)} disk free · ${formatBytes(memoryBytes)} memory · ${version ?? ''}`;
}

function ResourceCells({ stats }: { readonly stats: NodeStats | undefined }) {
  const { disk, memoryBytes, uptimeMs, version } = stats ?? {};
  return (
    <>
      <td class="wide nowrap">{disk === undefined ? '–' : <Disk {...disk} />}</td>
      <td class="number wide">{memoryBytes === undefined ? '–' : formatBytes(memoryBytes)}</td>
      <td class="number wide">{uptimeMs === undefined ? '–' : formatDuration(uptimeMs)}</td>
      <td class="wide">{version ?? '–'}</td>
    </>
  );
}

export function Disk({ freeBytes, totalBytes }: NonNullable<NodeStats['disk']>) {
  const used = totalBytes === 0 ? 0 : 1 - freeBytes / totalBytes;
  const label = `${Math.round(100 * used)}% of ${formatBytes(totalBytes)} used`;
  return (
    <span title={label}>
      <progress class={used > 0.9 || freeBytes < diskFreeBytesLow ? 'warn' : ''} value={used} aria-label={label} />{' '}
      {formatBytes(freeBytes)} free
    </span>
  );
}
