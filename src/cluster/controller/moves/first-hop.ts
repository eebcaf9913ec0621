/**
 * Keeps a rebalance from replacing all replicas of a group in one move. Its leader could transfer to no remaining voter,
 * and until the move is recorded, no node in the map could name the next leader.
 */
import { hostsOf } from '../../../topology/hosts.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import { destinationsOf, isRequired, placementOf, type Cluster, type PlacementTarget } from './placements.ts';

/** The move of one replica that must come before `move`, or undefined if `move` can start as it is. */
export function firstHop({ map }: Pick<Cluster, 'map'>, move: PlacementTarget): PlacementTarget | undefined {
  const { partition, target } = move;
  if (isRequired(move) || target.length === 1 || destinationsOf({ map }, move).length < target.length) return undefined;
  const held = placementOf({ map, moves: new Map() }, partition);
  const zones = new Map(map.nodes.map(({ nodeId, labels }) => [nodeId, labels['zone']]));
  const domains = [hostsOf(map.nodes), zones];
  for (const from of held) {
    const staying = held.filter((nodeId) => nodeId !== from);
    const to = target.find((nodeId) =>
      domains.every((domainOf) => sharing(domainOf, staying, nodeId) <= sharing(domainOf, staying, from)),
    );
    if (to !== undefined) return { ...move, target: [...staying, to] };
  }
  // With hosts that span zones, every single move may weaken the separation.
  return undefined;
}

function sharing(domainOf: ReadonlyMap<string, string | undefined>, others: readonly NodeId[], nodeId: NodeId): number {
  const domain = domainOf.get(nodeId);
  return domain === undefined ? 0 : others.filter((other) => domainOf.get(other) === domain).length;
}
