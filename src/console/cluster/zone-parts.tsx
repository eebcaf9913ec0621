/** Shows the cluster's zones, which failures it survives, and how far apart its nodes are. */
import { formatRoundTrip, summarizeRoundTrips } from '../../topology/round-trip-text.ts';
import { layoutOf } from '../../topology/status-layout.ts';
import { reportSurvival } from '../../topology/survival.ts';
import { criticalZones, spansZones, zoneAdvice } from '../../topology/zone-advice.ts';
import type { NodeStats } from '../api/types.ts';
import { plural, sentence } from '../format.ts';
import { useCluster } from './cluster-state.ts';
import { downNodes } from './health.ts';
import type { ZoneGroup } from './zones.ts';

export function SurvivalLine() {
  const { cluster, partitions, error } = useCluster();
  if (cluster === undefined || error !== undefined || partitions.length === 0) return null;
  const layout = layoutOf({ ...cluster, partitions });
  const survival = reportSurvival(layout);
  const isExposed = spansZones(layout.nodes) && criticalZones(survival).length > 0;
  return (
    <p class={`survival ${isExposed ? 'note warn' : 'muted'}`}>
      {sentence(survival.summary)}
      {isExposed && (
        <strong class="advice">{zoneAdvice(layout, cluster.replication.target, cluster.replication.auto)}</strong>
      )}
    </p>
  );
}

/** The heading above a zone's nodes. */
export function ZoneRow({ zone, nodes, columns }: ZoneGroup & { readonly columns: number }) {
  const isLeaderZone = useCluster().cluster?.leaderZones?.some((name) => name === zone);
  const members = nodes.filter(({ state }) => state !== 'removed').length;
  const down = downNodes(nodes).length;
  return (
    <tr class="zone">
      <td colSpan={columns}>
        <div class="row">
          <strong>{zone === undefined ? 'No zone' : `Zone ${zone}`}</strong>
          {isLeaderZone && (
            <span class="tag" title="Leaders run here while they can">
              Leader zone
            </span>
          )}
          {down > 0 && (
            <small class={down === members ? 'bad' : 'warn'}>
              {down} of {plural(members, 'node')} down
            </small>
          )}
        </div>
      </td>
    </tr>
  );
}

/** From the nearest peer to the farthest. The title has them by zone. */
export function RoundTripCell({ stats }: { readonly stats: NodeStats | undefined }) {
  const nodes = useCluster().cluster?.nodes ?? [];
  const roundTripsMs = stats?.roundTripsMs ?? {};
  const all = Object.values(roundTripsMs);
  const ends = new Set([Math.min(...all), Math.max(...all)].map(formatRoundTrip));
  return (
    <td class="number wide" title={summarizeRoundTrips(roundTripsMs, nodes).join(', ')}>
      {all.length === 0 ? '–' : [...ends].join(' – ')}
    </td>
  );
}

/** The nearest peer comes first. */
export function PeerRoundTrips({ stats }: { readonly stats: NodeStats | undefined }) {
  const peers = Object.entries(stats?.roundTripsMs ?? {}).sort(([, oneMs], [, otherMs]) => oneMs - otherMs);
  if (peers.length === 0) return null;
  return (
    <p class="peers">
      <small>Round trips</small>
      <span class="round-trips">
        {peers.map(([peer, ms]) => (
          <span key={peer}>{`${peer}: ${formatRoundTrip(ms)}`}</span>
        ))}
      </span>
    </p>
  );
}
