/** Says how many more node failures the cluster survives. The group with the fewest spare voters decides. */
import { describePartitions, outageWithout, survivalOf, type SurvivalLayout } from '../../topology/survival.ts';
import { plural } from '../format.ts';

export function describeTolerance(layout: SurvivalLayout): string {
  const { nodes, partitions } = layout;
  if (outageWithout(layout, new Set()).metadata) return 'The metadata group has lost its quorum.';
  const survived = survivalOf(layout).nodes;
  if (survived > 0) return `Every partition survives ${plural(survived, 'more node failure')}.`;

  const running = nodes.filter(({ isDown }) => isDown !== true);
  const stopped = running.map(({ nodeId }) => outageWithout(layout, new Set([nodeId])).partitions);
  const most = Math.max(0, ...stopped);
  if (most === 0) return 'One more node failure can stop the metadata group.';
  if (stopped.every((count) => count === partitions.length)) return 'One more node failure stops the cluster.';
  return `One more node failure can stop ${describePartitions(most, partitions.length)}.`;
}
