/** What a node knows of the cluster from its map, its links and its peers' notices. It sends nothing. */
import type { Voters } from '../../topology/group-survival.ts';
import { survivalOf, type Survival } from '../../topology/survival.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import type { NodeMeasurements } from './node-stats.ts';
import type { Trouble } from './trouble-notices.ts';

export interface LocalView {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes' | 'partitions' | 'metadata'>;
  readonly transport: Pick<Transport, 'linked' | 'roundTripMs'>;
}

interface Connections {
  readonly nodeId: NodeId;
  readonly connected: boolean;
  readonly inbound: boolean;
  /** The peer runs, but has no data or is still starting. It need not dial this node. */
  readonly isOutside?: true;
}

/** A replica counts as healthy if this node is linked to its node, and no node reports that it lags. */
export function localSurvival(view: LocalView, troubles: ReadonlyMap<NodeId, Trouble>): Survival {
  const { nodeId: self, map, transport } = view;
  const isUp = (nodeId: NodeId): boolean => nodeId === self || transport.linked(nodeId);
  const reported = [...troubles.values()].flatMap(({ lagging }) => lagging);
  const lagging = new Set(reported.flatMap(({ nodeId, partitions }) => partitions.map((id) => `${id} ${nodeId}`)));
  const votersOf = ({ id, replicas }: PartitionDescriptor): Voters => {
    const voters = replicas.map(({ nodeId }) => nodeId);
    const healthy = voters.filter((nodeId) => isUp(nodeId) && !lagging.has(`${id} ${nodeId}`));
    const cuts = healthy.flatMap((one) =>
      healthy.filter((other) => troubles.get(one)?.unlinked.includes(other)).map((other) => [one, other]),
    );
    return { voters, healthy, ...(cuts.length > 0 && { cuts }) };
  };
  return survivalOf({
    nodes: memberNodes(map).map(({ nodeId, labels }) => ({ nodeId, labels, isDown: !isUp(nodeId) })),
    partitions: map.partitions.map(votersOf),
    metadata: votersOf(map.metadata),
  });
}

/** The members to which this node has no connection, and those that have none to it. Undefined if there are none. */
export function missingConnections(
  map: Pick<PartitionMap, 'nodes'>,
  peers: readonly Connections[],
): NodeMeasurements['missingConnections'] {
  // A joining node connects to the others only once it has been approved.
  const members = new Set(memberNodes(map).flatMap(({ nodeId, standing }) => (standing === 'joining' ? [] : nodeId)));
  const lacking = (direction: 'connected' | 'inbound'): NodeId[] =>
    peers.filter((peer) => !peer[direction] && !peer.isOutside && members.has(peer.nodeId)).map(({ nodeId }) => nodeId);
  const missing = { to: lacking('connected'), from: lacking('inbound') };
  return missing.to.length + missing.from.length === 0 ? undefined : missing;
}

/** Counts the links that are down although both ends are known to run: this node's, and those between its peers. */
export function countBrokenLinks(
  { transport }: LocalView,
  { peers, troubles }: { readonly peers: readonly Connections[]; readonly troubles: ReadonlyMap<NodeId, Trouble> },
): number {
  const oneWay = peers.filter(({ connected, inbound, isOutside }) => connected !== inbound && !isOutside);
  const betweenPeers = [...troubles].flatMap(([sender, { unlinked }]) =>
    unlinked.filter((peer) => transport.linked(peer)).map((peer) => [sender, peer].sort().join()),
  );
  return oneWay.length + new Set(betweenPeers).size;
}

/** In ms, by the id of each connected peer. */
export function peerRoundTrips({ nodeId: self, map, transport }: LocalView): Record<string, number> {
  const entries = memberNodes(map).flatMap(({ nodeId }) => {
    const ms = nodeId === self ? undefined : transport.roundTripMs(nodeId);
    return ms === undefined ? [] : [[nodeId, Math.round(ms * 100) / 100] as const];
  });
  return Object.fromEntries(entries);
}
