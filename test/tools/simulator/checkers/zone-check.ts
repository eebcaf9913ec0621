/** Checks that a settled cluster survives the loss of any zone, if its members allow that. */

interface Group {
  readonly id: number;
  readonly hosts: readonly string[];
}

/** Describes a group that needlessly depends on one zone. `zones` has the zone of every member. */
export function findZoneMajority(
  groups: readonly Group[],
  zones: ReadonlyMap<string, string | undefined>,
): string | undefined {
  const zoneOf = (nodeId: string): string => zones.get(nodeId) ?? `of ${nodeId}`;
  const members = [...zones.keys()];
  const names = [...new Set(members.map(zoneOf))];
  const countIn = (zone: string, nodeIds: readonly string[]): number =>
    nodeIds.filter((nodeId) => zoneOf(nodeId) === zone).length;
  for (const { id, hosts } of groups) {
    const perZoneMax = Math.floor((hosts.length - 1) / 2);
    const places = names.reduce((sum, zone) => sum + Math.min(perZoneMax, countIn(zone, members)), 0);
    const crowded = names.find((zone) => countIn(zone, hosts) > perZoneMax);
    if (crowded !== undefined && places >= hosts.length) {
      return `zone ${crowded} holds a majority of partition ${id}, which is on ${hosts.join(', ')}`;
    }
  }
  return undefined;
}
