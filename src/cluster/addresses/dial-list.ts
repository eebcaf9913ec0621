/** The addresses at which a node dials the other members. */
import { hostAndPort, type HostAndPort } from '../../base/addresses.ts';
import type { Config } from '../../config/config.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { LiveMap } from '../map/live-map.ts';
import { memberNodes } from '../map/partition-map.ts';
import { mayReturn } from '../map/records.ts';

export interface DialListEntry extends HostAndPort {
  readonly nodeId: NodeId;
  /** Tried in turn while the first address fails. */
  readonly fallbacks?: readonly HostAndPort[];
}

/**
 * Prefers the address that a member has announced, then the configured ones, then the recorded one. All of them are
 * kept, so that an override left over from an earlier move cannot cut a member off. A node that has announced itself
 * but is not in the map is dialed too, to fetch the map from it.
 */
export function dialList(map: LiveMap, { peer, bootstrap }: Pick<Config, 'peer' | 'bootstrap'>): DialListEntry[] {
  const overrides = new Map(Object.entries(peer.addresses ?? {}));
  const members = memberNodes(map).map(({ nodeId, peer: current }) => {
    const listed = bootstrap?.nodes.find((node) => node.nodeId === nodeId)?.peer;
    // An entry that differs from the stored bootstrap list was edited for a move.
    const edited = listed === map.initial.node(nodeId)?.peer ? undefined : listed;
    const candidates = [map.announced(nodeId)?.peer, overrides.get(nodeId), edited, map.recorded(nodeId)?.peer];
    const [first = current, ...others] = new Set(candidates.filter((address) => address !== undefined));
    return { nodeId, ...hostAndPort(first), fallbacks: others.map(hostAndPort) };
  });
  const unlisted = map.unlistedPeers().flatMap((nodeId) => {
    const announced = map.announced(nodeId);
    return announced === undefined ? [] : [{ nodeId, ...hostAndPort(announced.peer) }];
  });
  return [...members, ...unlisted];
}

/**
 * The removed initial members that may rejoin, if no initial member is left, as after a forced recovery from the loss of
 * all of them. They know only each other, and would bootstrap a second cluster unless a member dialed them.
 */
export function returningInitialMembers(map: LiveMap): DialListEntry[] {
  const members = memberNodes(map);
  if (members.some(({ nodeId }) => map.initial.node(nodeId) !== undefined)) return [];
  return map.initial.nodes
    .flatMap(({ nodeId }) => map.nodeRecord(nodeId)?.record ?? [])
    .filter((record) => mayReturn(record) && members.every(({ peer }) => peer !== record.peer))
    .map(({ nodeId, peer }) => ({ nodeId, ...hostAndPort(peer) }));
}
