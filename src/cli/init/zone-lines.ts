/** The lines in which `flotilla init` and `flotilla cert issue` say which failures a layout survives. */
import { minority } from '../../base/hosts.ts';
import { describeSurvival, survivalOf, type Voters } from '../../base/survival.ts';
import { buildPartitionMap, type PartitionMap } from '../../cluster/map/partition-map.ts';
import type { BootstrapConfig } from '../../config/config.ts';
import type { Issued } from '../../network/pki/cluster-directory.ts';

/** Judges the placement that the initial members will compute. */
export function survivalLines(bootstrap: BootstrapConfig): string[] {
  const { nodes, partitions, metadata, replicationFactor } = buildPartitionMap(bootstrap);
  const survival = survivalOf({ nodes, partitions: partitions.map(votersOf), metadata: votersOf(metadata) });
  const summary = `Fault tolerance: ${describeSurvival(survival, partitions.length)}.`;
  if (replicationFactor === 1 || survival.zones.every(({ mayFail }) => mayFail)) return [summary];
  return [
    summary,
    'Warning: surviving the loss of any zone takes at least three zones, with enough nodes that none holds more than ' +
      `${minority(replicationFactor)} of a partition's ${replicationFactor} replicas.`,
  ];
}

export function missingZones({ nodes, inventory }: Issued): string[] {
  const missing = nodes.filter(({ zone }) => zone === undefined).map(({ nodeId }) => nodeId);
  if (missing.length === 0 || inventory.nodes.every(({ zone }) => zone === undefined)) return [];
  return [`Warning: no zone for ${missing.join(', ')}, although other nodes have one. Set labels.zone in config.json.`];
}

function votersOf({ replicas }: PartitionMap['metadata']): Voters {
  return { voters: replicas.map(({ nodeId }) => nodeId) };
}
