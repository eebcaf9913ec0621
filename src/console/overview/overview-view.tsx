import { useCluster } from '../cluster/cluster-state.ts';
import { HealthText } from '../cluster/health-parts.tsx';
import { MovesPanel, useMoves } from '../cluster/moves-panel.tsx';
import { NodesPanel } from '../cluster/nodes-panel.tsx';
import { formatBytes, plural } from '../format.ts';
import { useAccess } from '../session/access.ts';
import { Status } from '../ui/parts.tsx';
import { EventsPanel } from './events-panel.tsx';
import { PartitionsPanel } from './partitions-panel.tsx';
import { Plots } from './plots.tsx';
import { QuickPanel } from './quick-panel.tsx';

export function OverviewView() {
  const { isMonitor, read, write } = useAccess();
  return (
    <>
      <h1 class="visually-hidden" tabIndex={-1}>
        Overview
      </h1>
      <HealthLine />
      <div class="overview">
        {read.length + write.length > 0 && <QuickPanel />}
        <div class="stack cluster">
          {isMonitor && <Plots />}
          <NodesPanel />
          {isMonitor && <CurrentMoves />}
          <PartitionsPanel />
        </div>
        {isMonitor && <EventsPanel />}
      </div>
    </>
  );
}

function HealthLine() {
  const { health, partitions } = useCluster();
  const total = (name: 'keys' | 'bytes'): number => partitions.reduce((sum, one) => sum + (one[name] ?? 0), 0);
  // Only leaders report sizes, and only to monitors.
  const hasSizes = partitions.length > 0 && partitions.every(({ keys }) => keys !== undefined);
  return (
    <div class={`health-line ${health.tone}`}>
      <Status tone={health.tone}>{health.label}</Status>
      <span class="grow">
        <HealthText />
      </span>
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
  return moves.error !== undefined || moves.data?.operations.length ? <MovesPanel moves={moves} /> : null;
}
