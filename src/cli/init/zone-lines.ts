/** The lines in which `flotilla init` and `flotilla cert issue` say which failures a layout survives. */
import { minority } from '../../base/hosts.ts';
import { isLoopback } from '../../base/loopback.ts';
import type { Voters } from '../../base/group-survival.ts';
import { describeSurvival, survivalOf } from '../../base/survival.ts';
import { similarZones } from '../../base/zone-advice.ts';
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

export function zoneWarnings(issued: Issued): string[] {
  const similar = similarZones(issued.inventory.nodes.map(({ zone }) => zone));
  return [...missingZones(issued), ...similar.map((problem) => `Warning: ${problem}.`), ...splitHosts(issued)];
}

/** Also catches `user@host`. Several zones on loopback are a trial. */
function splitHosts({ inventory: { nodes } }: Issued): string[] {
  const hosts = [...new Set(nodes.map(({ host }) => host))].filter((host) => !isLoopback(host));
  const zonesOf = (host: string): Set<string> =>
    new Set(nodes.filter((node) => node.host === host).flatMap(({ zone }) => zone ?? []));
  return hosts
    .filter((host) => zonesOf(host).size > 1)
    .map((host) => `Warning: the host ${host} is in several zones. The text after an @ is the zone.`);
}

function missingZones({ nodes, inventory }: Issued): string[] {
  const missing = nodes.filter(({ zone }) => zone === undefined).map(({ nodeId }) => nodeId);
  if (missing.length === 0 || inventory.nodes.every(({ zone }) => zone === undefined)) return [];
  return [`Warning: no zone for ${missing.join(', ')}, although other nodes have one. Set labels.zone in config.json.`];
}

function votersOf({ replicas }: PartitionMap['metadata']): Voters {
  return { voters: replicas.map(({ nodeId }) => nodeId) };
}
