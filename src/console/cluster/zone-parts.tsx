/** Shows which failures the cluster survives, and how far apart its nodes are. */
import { layoutOf } from '../../base/status-layout.ts';
import { reportSurvival } from '../../base/survival.ts';
import { criticalZones, spansZones, zoneAdvice } from '../../base/zone-advice.ts';
import { sentence } from '../format.ts';
import { useCluster } from './cluster-state.ts';

export function SurvivalLine() {
  const { cluster, partitions } = useCluster();
  if (cluster === undefined || partitions.length === 0) return null;
  const layout = layoutOf({ ...cluster, partitions });
  const survival = reportSurvival(layout);
  const isExposed = spansZones(layout.nodes) && criticalZones(survival).length > 0;
  return (
    <p class={`survival ${isExposed ? 'note warn' : 'muted'}`}>
      {sentence(survival.summary)}
      {isExposed && <strong class="advice">{zoneAdvice(layout, cluster.replication.target)}</strong>}
    </p>
  );
}

/** Wraps between the items, but not within one. */
export function RoundTrips({ items }: { readonly items: readonly string[] }) {
  return (
    <span class="round-trips">
      {items.length === 0 && '–'}
      {items.map((item) => (
        <span key={item} class="nowrap">
          {item}{' '}
        </span>
      ))}
    </span>
  );
}
