/** The lines in which `flotilla init` says which failures a layout survives. */
import { minority } from '../../topology/hosts.ts';
import type { Voters } from '../../topology/group-survival.ts';
import { describeSurvival, survivalOf } from '../../topology/survival.ts';
import { buildPartitionMap, type PartitionMap } from '../../cluster/map/partition-map.ts';
import type { BootstrapConfig } from '../../config/config.ts';

/** Judges the placement that the initial members will compute. */
export function survivalLines(bootstrap: BootstrapConfig): string[] {
  const { nodes, partitions, metadata, replicationFactor } = buildPartitionMap(bootstrap);
  const survival = survivalOf({ nodes, partitions: partitions.map(votersOf), metadata: votersOf(metadata) });
  const summary = `Fault tolerance: ${describeSurvival(survival, partitions.length)}.`;
  if (replicationFactor === 1 || survival.zones.every(({ mayFail }) => mayFail)) return [summary];
  return [
    summary,
    'Surviving the loss of any zone takes at least three zones, with enough nodes that none holds more than ' +
      `${minority(replicationFactor)} of a partition's ${replicationFactor} replicas.`,
  ];
}

function votersOf({ replicas }: PartitionMap['metadata']): Voters {
  return { voters: replicas.map(({ nodeId }) => nodeId) };
}
