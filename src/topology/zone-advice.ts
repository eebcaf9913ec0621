/** Why a cluster would not survive the loss of a zone, and what the operator can do about it. */
import { minority, spansEnoughHosts } from './hosts.ts';
import {
  nameZones,
  survivalOf,
  type SurvivalLayout,
  type LayoutNode,
  type Survival,
  type ZoneSurvival,
} from './survival.ts';

/** Nodes that are all in one zone are not meant to survive its loss, so they get no warning. */
export function spansZones(nodes: readonly LayoutNode[]): boolean {
  return new Set(nodes.flatMap(({ labels }) => labels['zone'] ?? [])).size > 1;
}

/** The running zones that must not fail. Empty once a quorum is lost, which is reported as an outage instead. */
export function criticalZones({ nodes, zones }: Survival): ZoneSurvival[] {
  return nodes < 0 ? [] : zones.filter(({ mayFail, down }) => !mayFail && !down);
}

/** For a layout that has critical zones. `factor` is the replication factor, and `willRise` is its `auto` in the status. */
export function zoneAdvice(layout: SurvivalLayout, factor: number, willRise = false): string {
  if (willRise) return 'Data has one copy. With nodes in three zones, the replication factor rises to 3 by itself.';
  if (factor < 3) return 'Data has one copy. With nodes in three zones, run: flotilla replicas 3';
  const staying = layout.nodes.filter(({ isDraining }) => isDraining !== true);
  if (!canSeparate(staying, factor)) {
    return new Set(staying.map(zoneOf)).size < 3
      ? 'Surviving the loss of any zone takes three zones. Add a node in another zone.'
      : `A zone may hold only ${minority(factor)} of the ${factor} replicas. Add nodes in the smaller zones, or in a new one.`;
  }
  const isCrowded = hasCrowdedZone(layout);
  const running = staying.filter(({ isDown }) => isDown !== true);
  if (isCrowded && canSeparate(running, factor)) {
    return (
      'The cluster separates these replicas by itself, if its nodes are upgraded and their hosts and disks allow it. ' +
      'Follow it with: flotilla ops'
    );
  }
  const down = staying.filter(({ isDown }) => isDown === true).map(({ nodeId }) => nodeId);
  if (down.length === 0) return 'Some replicas are unavailable or being rebuilt. List them with: flotilla partition ls';
  const downZones = survivalOf(layout).zones.filter((zone) => zone.down);
  const cause = downZones.length === 0 ? '' : `No node is up in ${nameZones(downZones, 'and')}. `;
  const rebuilt = isCrowded ? ' Replicas that were rebuilt in other zones then move back.' : '';
  return `${cause}Start or replace ${down.join(', ')}.${rebuilt}`;
}

/** As for the planner, a node without the label shares its zone with no other. */
function zoneOf(node: LayoutNode): unknown {
  return node.labels['zone'] ?? node;
}

function canSeparate(nodes: readonly LayoutNode[], factor: number): boolean {
  return spansEnoughHosts(nodes.map(zoneOf), factor);
}

/** Whether some zone would be critical even if every voter were healthy. */
function hasCrowdedZone({ nodes, partitions, metadata }: SurvivalLayout): boolean {
  const healed = {
    nodes,
    partitions: partitions.map(({ voters }) => ({ voters })),
    metadata: metadata && { voters: metadata.voters },
  };
  return survivalOf(healed).zones.some(({ mayFail }) => !mayFail);
}

/** Describes names that are probably one zone. They count as several, which overstates what the cluster survives. */
export function similarZones(names: readonly (string | undefined)[]): string[] {
  const spellings = new Map<string, { readonly zone: string }[]>();
  for (const zone of new Set(names)) {
    if (zone === undefined) continue;
    const key = zone.trim().toLowerCase();
    spellings.set(key, [...(spellings.get(key) ?? []), { zone }]);
  }
  return [...spellings.values()]
    .filter((alike) => alike.length > 1)
    .map((alike) => `${nameZones(alike, 'and')} differ only in case or spaces, but count as separate zones`);
}
