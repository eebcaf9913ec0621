/** Whether the nodes agree on `placement.leaderZones`, and whether the leaders run there. */
import { FlotillaError, type PartitionStatus } from '../../client/connect.ts';
import { orOk, warn, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

type ZonesObservation = Pick<Observation, 'status' | 'stats'>;

const manual = 'See docs/operations/cluster.md#leader-zones.';

/** Returns nothing if no node has the setting. */
export function leaderZoneFindings({ status, stats }: ZonesObservation): Finding[] {
  // A node that reports no version is unreachable or joining.
  const reporting = stats instanceof FlotillaError ? [] : stats.filter(({ version }) => version !== undefined);
  const nodesByValue = new Map<string, string[]>();
  for (const { id, leaderZones = [] } of reporting) {
    const value = quoted(leaderZones) || 'empty';
    nodesByValue.set(value, [...(nodesByValue.get(value) ?? []), id]);
  }
  if (nodesByValue.size <= 1) return layoutFindings(status);
  const values = [...nodesByValue].map(([value, ids]) => `${value} on ${ids.join(', ')}`);
  return [
    warn(
      `placement.leaderZones differs: ${values.join('; ')}`,
      "The value on the metadata group's leader applies. Use the same value on all nodes.",
    ),
  ];
}

function layoutFindings({ leaderZones = [], nodes, partitions, metadata }: Observation['status']): Finding[] {
  if (leaderZones.length === 0) return [];
  const members = nodes.filter(({ state }) => state !== 'removed');
  const known = members.flatMap(({ labels }) => labels['zone'] ?? []);
  const unknown = leaderZones.filter((zone) => !known.includes(zone));
  const preferred = members.filter(({ labels }) => leaderZones.some((zone) => zone === labels['zone']));
  const isPreferred = (id: string): boolean => preferred.some(({ nodeId }) => nodeId === id);
  const hasReplica = ({ replicas }: PartitionStatus): boolean => replicas.some(({ nodeId }) => isPreferred(nodeId));
  const groups = [metadata, ...partitions];
  const outside = groups.filter(hasReplica).filter(({ leader }) => leader !== null && !isPreferred(leader));
  const unplaced = preferred.length === 0 ? [] : groups.filter((group) => !hasReplica(group));
  const down = preferred.filter(({ state }) => state === 'down').map(({ nodeId }) => nodeId);
  const zones = `placement.leaderZones (${quoted(leaderZones)})`;
  return orOk(
    [
      unknown.length > 0 &&
        warn(
          `placement.leaderZones names ${quoted(unknown)}, but no node has such a zone label`,
          `${known.length === 0 ? 'Give the nodes zone labels.' : `The nodes are in ${quoted(known)}.`} ${manual}`,
        ),
      outside.length > 0 &&
        warn(
          `nodes outside ${zones} lead ${counted(outside)}`,
          `If this lasts, check whether the nodes in those zones are down, draining, lagging or unfit to lead. ${manual}`,
        ),
      unplaced.length > 0 &&
        warn(
          `${zones} has no replica of ${counted(unplaced)}, so other nodes lead instead`,
          down.length > 0
            ? `Start or replace ${down.join(', ')}.`
            : `List more zones, or raise the replication factor. ${manual}`,
        ),
    ],
    `every leader is in ${zones}`,
  );
}

function quoted(zones: readonly string[]): string {
  const names = [...new Set(zones)].toSorted();
  return names.map((zone) => `"${zone}"`).join(', ');
}

function counted(groups: readonly PartitionStatus[]): string {
  const count = groups.filter(({ id }) => id !== 0).length;
  const data = count === 0 ? [] : [count === 1 ? '1 partition' : `${count} partitions`];
  return [...data, ...(count < groups.length ? ['the metadata group'] : [])].join(' and ');
}

/** Whether the zones leave only one node to lead, so that neither spreading nor splitting would share its work. */
export function hasOnePreferredNode({ leaderZones = [], nodes }: Observation['status']): boolean {
  const preferred = nodes.filter(({ labels }) => leaderZones.some((zone) => zone === labels['zone']));
  return preferred.filter(({ state }) => state === 'up').length === 1;
}
