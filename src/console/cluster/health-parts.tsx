/** Shows the cluster's health within a view. */
import { useCluster } from './cluster-state.ts';
import { NodeText } from './node-link.tsx';

/** The problem and, on a line of its own, its consequence and remedy. */
export function HealthText() {
  const { reason, advice } = useCluster().health;
  return (
    <>
      <NodeText text={reason} />
      {advice !== undefined && <strong class="advice">{advice}</strong>}
    </>
  );
}

/** Explains an outage at once. A view's own requests fail only when they time out. */
export function OutageBanner() {
  if (useCluster().health.label !== 'Unavailable') return null;
  return (
    <div class="note bad outage" role="status">
      <strong>Unavailable:</strong> <HealthText />
    </div>
  );
}

/** Stands in for data that only a quorum can serve. */
export function Loading() {
  return <>{useCluster().health.label === 'Unavailable' ? 'Waiting for a quorum…' : 'Loading…'}</>;
}
