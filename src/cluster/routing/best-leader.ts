/** Picks the most likely leader of a partition, and the nodes to ask if no leader is known. */
import { nearestFirst } from '../../base/round-trips.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { LeaderHints } from './hints.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { LocalReplicas } from './local-replicas.ts';

/** The term of a guess from the map. Real terms start at 1. */
export const noTerm = 0 as LeaderHint['term'];

export interface LeaderSources {
  readonly nodeId: NodeId;
  readonly map: PartitionMap;
  readonly hints: LeaderHints;
  readonly replicas: LocalReplicas;
  readonly transport: Pick<Transport, 'connected' | 'outboundOnly' | 'isThin' | 'roundTripMs'>;
  /** A connected node that may reach a peer to which this one has had no link for a while. */
  readonly detourTo?: (peer: NodeId) => NodeId | undefined;
  /** The nodes to which a partition is moving. Only members of the metadata group know them. */
  readonly moveTarget?: (partition: PartitionId) => readonly NodeId[] | undefined;
}

/**
 * The newer of the local replica's leader and the cached hint, unless this search has refuted it. Returns this node
 * only if the local replica says that it leads.
 */
export function bestHint(
  { hints, replicas, nodeId, map }: LeaderSources,
  search: { readonly partition: PartitionDescriptor; readonly refutedTerm: number },
): LeaderHint | undefined {
  const { id } = search.partition;
  const known = replicas.leader(id);
  const cached = hints.get(id);
  const usable = cached !== undefined && cached.nodeId !== nodeId && map.node(cached.nodeId) !== undefined;
  const best = usable && cached.term > (known?.term ?? -1) ? cached : known;
  return best !== undefined && best.term > search.refutedTerm ? best : undefined;
}

/**
 * Whether a local replica will hear from the partition's next leader, so that a request can wait for that. It hears
 * nothing from a member that cannot dial this node, although that member answers requests.
 */
export function willLearnLeader({ replicas, transport }: LeaderSources, partition: PartitionDescriptor): boolean {
  return (
    replicas.hosts(partition.id) && !partition.replicas.some(({ nodeId }) => transport.outboundOnly?.(nodeId) === true)
  );
}

export interface Detour {
  readonly to: NodeId;
  readonly via: NodeId;
}

/**
 * The way to a leader, or to a member that may be one, that this node cannot reach but another can. The group is then
 * content with its leader, so waiting for an election would not help.
 */
export function findDetour(
  { detourTo, transport, replicas }: LeaderSources,
  partition: PartitionDescriptor,
  hint: LeaderHint | undefined,
): Detour | undefined {
  // A node without a replica first asks the members that it reaches, which name the leader.
  const members = hint === undefined && replicas.hosts(partition.id) ? partition.replicas : [];
  for (const { nodeId: to } of hint === undefined ? members : [hint]) {
    const via = transport.connected(to) ? undefined : detourTo?.(to);
    if (via !== undefined) return { to, via };
  }
  return undefined;
}

/** A replica from the map, for use when there is no hint. */
export function guessLeader(sources: LeaderSources, partition: PartitionDescriptor): LeaderHint {
  const [first] = askingOrder(sources, partition);
  return { nodeId: first ?? partition.preferredLeader, term: noTerm };
}

/**
 * The partition's other replicas: connected ones first, then by distance, and among equals the preferred leader first.
 * One behind a thin link comes after those, because a request could wait there for all its time.
 */
export function askingOrder(
  { transport, nodeId }: LeaderSources,
  { replicas, preferredLeader }: PartitionDescriptor,
): readonly NodeId[] {
  const others = replicas
    .map((replica) => replica.nodeId)
    .filter((id) => id !== nodeId)
    .toSorted((a, b) => Number(b === preferredLeader) - Number(a === preferredLeader));
  const connected = others.filter((id) => transport.connected(id));
  const disconnected = others.filter((id) => !connected.includes(id));
  const thin = connected.filter((id) => transport.isThin?.(id) === true);
  const prompt = connected.filter((id) => !thin.includes(id));
  return [...nearestFirst(prompt, (id) => transport.roundTripMs(id)), ...thin, ...disconnected];
}
