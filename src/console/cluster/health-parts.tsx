/** Shows the cluster's health within a view. */
import { useCluster } from './cluster-state.ts';
import { NodeText } from './node-link.tsx';

/** The problem and, on a line of its own, what still works and the remedy. */
export function HealthText() {
  const { reason, service, advice } = useCluster().health;
  return (
    <>
      <NodeText text={reason} />
      {advice !== undefined && (
        <strong class="advice">
          {service} {advice}
        </strong>
      )}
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

/** Stands in for data that has not arrived, and names the outage that holds it up. */
export function Loading() {
  const { error, health } = useCluster();
  if (error !== undefined) return <>Waiting for the node that serves this page…</>;
  return <>{health.label === 'Unavailable' ? 'Waiting for a quorum…' : 'Loading…'}</>;
}
