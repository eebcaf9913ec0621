import type { ComponentChildren } from 'preact';
import { useCluster } from '../cluster/cluster-state.ts';
import { HealthText } from '../cluster/health-parts.tsx';
import { MovesPanel, useMoves } from '../cluster/moves-panel.tsx';
import { WaitingPanel } from '../cluster/waiting-panel.tsx';
import { NodesPanel } from '../cluster/nodes-panel.tsx';
import { isSplitting, SplitsPanel } from '../cluster/splits-panel.tsx';
import { formatBytes, plural } from '../format.ts';
import { QueuesIfAny, QueuesPanel } from '../queues/queues-view.tsx';
import { useQueueList } from '../queues/queues.ts';
import { nodeHref } from '../route.ts';
import type { Key } from '../keys/key.ts';
import { covers, useAccess } from '../session/access.ts';
import { TokenLacks } from '../session/token-lacks.tsx';
import { Status } from '../ui/parts.tsx';
import { DataPanel } from './data-panel.tsx';
import { EventsPanel } from './events-panel.tsx';
import { PartitionsPanel } from './partitions-panel.tsx';
import { Plots } from './plots.tsx';
import { QuickPanel } from './quick-panel.tsx';

export function OverviewView() {
  const embedded = useCluster().cluster?.nodes.find((node) => node.embedded === true);
  const seesAllKeys = covers(useAccess().read, '' as Key);
  return (
    <>
      <h1 class="visually-hidden" tabIndex={-1}>
        Overview
      </h1>
      {embedded !== undefined && seesAllKeys ? <EmbeddedOverview nodeId={embedded.nodeId} /> : <ClusterOverview />}
    </>
  );
}

function ClusterOverview() {
  const { isMonitor, read, write } = useAccess();
  return (
    <>
      <HealthLine>
        <HealthText />
      </HealthLine>
      <div class="overview">
        {read.length + write.length > 0 && <QuickPanel />}
        <div class="stack cluster">
          {read.length > 0 && <QueuesIfAny />}
          {isMonitor ? <Plots /> : <TokenLacks action="see plots, resources or events" lacks="the monitor role" />}
          <NodesPanel />
          {isMonitor && <CurrentMoves />}
          <PartitionsPanel />
        </div>
        {isMonitor && <EventsPanel />}
      </div>
    </>
  );
}

/** An embedded store has one node, so replicas and elections say nothing about it. */
function EmbeddedOverview({ nodeId }: { readonly nodeId: string }) {
  const { health } = useCluster();
  const queues = useQueueList('quick');
  return (
    <>
      <HealthLine>
        {health.tone === 'good' ? 'An embedded store.' : health.reason}{' '}
        <a href={nodeHref(nodeId)}>Disk, memory and load</a>
      </HealthLine>
      <div class="with-side">
        <div class="stack">
          <DataPanel queues={queues.data?.queues ?? []} />
          <QueuesPanel list={queues} />
        </div>
        <QuickPanel />
      </div>
    </>
  );
}

function HealthLine({ children }: { readonly children: ComponentChildren }) {
  const { health, partitions } = useCluster();
  const total = (name: 'keys' | 'bytes'): number => partitions.reduce((sum, one) => sum + (one[name] ?? 0), 0);
  // Only leaders report sizes, and only to monitors.
  const hasSizes = partitions.length > 0 && partitions.every(({ keys }) => keys !== undefined);
  return (
    <div class={`health-line ${health.tone}`}>
      <Status tone={health.tone}>{health.label}</Status>
      <span class="grow">{children}</span>
      {hasSizes && (
        <span class="muted">
          {plural(total('keys'), 'key')} · {formatBytes(total('bytes'))}
        </span>
      )}
    </div>
  );
}

function CurrentMoves() {
  const moves = useMoves();
  if (moves.error !== undefined) return <MovesPanel moves={moves} />;
  const { operations = [], partitioning } = moves.data ?? {};
  return (
    <>
      <WaitingPanel moves={moves} />
      {operations.length > 0 && <MovesPanel moves={moves} />}
      {partitioning && isSplitting(partitioning) && <SplitsPanel partitioning={partitioning} />}
    </>
  );
}
