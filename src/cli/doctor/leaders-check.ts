/** Whether the nodes agree on `placement.leaders`, and whether one core is enough for leaders that are together. */
import { FlotillaError } from '../../client/connect.ts';
import { statsMissing } from './cluster-checks.ts';
import { ok, warn, type Check, type Finding } from './finding.ts';
import { unfitNodeFindings } from './leader-fitness-check.ts';
import { hasOnePreferredNode, leaderZoneFindings } from './leader-zones-check.ts';
import type { Observation } from './observation.ts';
import { sustainedMean, utilizationMax } from './sustained-load.ts';

export const leaders: Check = (observed) => [
  ...layoutFindings(observed),
  ...unfitNodeFindings(observed),
  ...leaderZoneFindings(observed),
];

function layoutFindings({ status, stats, history, partitioning }: Observation): Finding[] {
  const { partitions } = status;
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  // A node that reports no version is unreachable or joining.
  const reporting = stats.filter(({ version }) => version !== undefined);
  const together = reporting.filter((node) => node.leaders === 'together').map(({ id }) => id);
  const spread = reporting.filter((node) => node.leaders !== 'together').map(({ id }) => id);
  if (together.length === 0) {
    const isAuto = !(partitioning instanceof FlotillaError) && partitioning.auto;
    const autoLayout =
      'auto keeps the leaders together while every node holds every partition, and otherwise spreads them';
    return [ok(isAuto ? autoLayout : 'placement.leaders is "spread"')];
  }
  if (spread.length > 0) {
    return [
      warn(
        `placement.leaders is "together" on ${together.join(', ')}, but "spread" on ${spread.join(', ')}`,
        "Leaders move whenever the metadata group's leader changes sides. Use the same value on all nodes.",
      ),
    ];
  }
  const [leader, ...others] = new Set(partitions.map((partition) => partition.leader));
  if (typeof leader !== 'string' || others.length > 0) {
    return [ok('leaders gather on one node once the cluster is stable and every node holds every partition')];
  }
  const layout = `${leader} leads every partition`;
  const mean = sustainedMean(history, leader, 'eventLoopUtilization');
  if (mean === undefined) return [ok(layout)];
  const message = `${layout}, and its core is ${Math.round(100 * mean)}% busy`;
  const canSpread = partitions.length > 1 && partitions.some(({ replicas }) => replicas.length > 1);
  if (mean < utilizationMax || !canSpread) return [ok(message)];
  const widen = hasOnePreferredNode(status) ? ' and add a zone to placement.leaderZones' : '';
  const advice = `Set placement.leaders to "spread"${widen} on all nodes, and restart them one at a time.`;
  return [warn(message, `${advice} See docs/operations/cluster.md#leader-placement.`)];
}
