/** Derives the moves that are still needed from the map, the moves in flight and node reachability. Pure. */
import { hostsOf, minority, replicasThatFit, spansEnoughHosts } from '../../../topology/hosts.ts';
import { nameGroup } from '../../../topology/replication.ts';
import type { Configuration } from '../../../core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { allGroups, type MapNode, type PartitionMap } from '../../map/partition-map.ts';
import { planMoves } from '../../planner/planner.ts';
import type { Plan, PlanNode } from '../../planner/types.ts';
import type { PlanSummary } from '../../admin/change-types.ts';
import type { MoveReason, MoveRecord } from '../../map/records.ts';
import type { DiskSurvey } from '../space/disk-survey.ts';

export interface Cluster {
  readonly map: Pick<
    PartitionMap,
    'nodes' | 'node' | 'partitions' | 'forming' | 'metadata' | 'partition' | 'awaitsThirdNode'
  >;
  readonly moves: ReadonlyMap<PartitionId, { readonly record: MoveRecord }>;
  /** Reachable from the controller. */
  readonly isUp: (nodeId: NodeId) => boolean;
  /** Unreachable ever since this controller or an earlier one had waited `placement.replaceDownAfterMs` for it. */
  readonly isLost: (nodeId: NodeId) => boolean;
  /** Low on disk space. No move to the node starts. */
  readonly isLow: (nodeId: NodeId) => boolean;
  readonly replicationFactor: number;
  readonly virtualNodes: number;
  /** Rebalancing also forms teams, if there are enough nodes. */
  readonly teams?: boolean;
  /** The size of the partition's keys and values, as last reported. */
  readonly bytesOf: (partition: PartitionId) => number;
  /** The disks at an operator's last request. It serves only to describe plans. */
  readonly disks?: DiskSurvey | undefined;
}

/** A new placement for a partition. It replaces the current one, or the target of a move in flight. */
export interface PlacementTarget {
  readonly partition: PartitionId;
  readonly target: readonly NodeId[];
  readonly reason: MoveReason;
}

export interface PlanOptions {
  /** Also rebalance, beyond the required moves. */
  readonly balance: boolean;
  /** Plan as if one node were draining, or another had joined. */
  readonly leaving?: NodeId;
  readonly joining?: MapNode;
  /** These nodes receive no replica. */
  readonly avoided?: readonly NodeId[];
}

export function planFor(cluster: Cluster, { balance, leaving, joining, avoided = [] }: PlanOptions): Plan {
  const { replicationFactor, virtualNodes, bytesOf } = cluster;
  const nodes = [...members(cluster).filter(({ nodeId }) => nodeId !== joining?.nodeId), ...(joining ? [joining] : [])];
  const hosts = hostsToSeparate(nodes, replicationFactor);
  // A node that is low on space counts like any other, so that it can give up replicas. `space/fitting.ts` keeps new
  // ones off it. But when groups shrink, its replicas are the first to go.
  const shrinks = allPartitions(cluster).some((id) => placementOf(cluster, id).length > replicationFactor);
  const standingOf = (node: MapNode): PlanNode['standing'] => {
    const { nodeId, standing } = node;
    if (node !== joining && (standing === 'draining' || nodeId === leaving || cluster.isLost(nodeId))) return 'leaves';
    const isAvailable = node === joining || (standing === 'up' && cluster.isUp(nodeId));
    return isAvailable && !avoided.includes(nodeId) && !(shrinks && cluster.isLow(nodeId)) ? 'takes' : 'keeps';
  };
  return planMoves({
    nodes: nodes.map((node) => {
      const { nodeId, weight } = node;
      const host = hosts?.get(nodeId);
      const labels = host === undefined ? node.labels : { ...node.labels, host };
      return { nodeId, labels, weight, standing: standingOf(node) };
    }),
    ...(hosts && { perHostMax: minority(replicationFactor) }),
    partitions: allPartitions(cluster).map((id) => ({ id, replicas: placementOf(cluster, id), bytes: bytesOf(id) })),
    replicationFactor,
    virtualNodes,
    // Spreading only copies would make every node essential, and the third node will get all of them anyway.
    balance: balance && !(cluster.map.awaitsThirdNode === true && replicationFactor === 1),
    // The planner takes moves in flight as finished, and must not redirect a repair for the sake of teams.
    teams: cluster.teams === true && ![...cluster.moves.values()].some(({ record }) => isRequired(record)),
  });
}

export function isRequired({ reason }: PlacementTarget): boolean {
  return reason !== 'balance' && reason !== 'join';
}

/** A required move, other than the repair of a group that has all its replicas but too many in one zone or host. */
export function isUrgent(cluster: Pick<Cluster, 'map' | 'moves'>, target: PlacementTarget): boolean {
  const separates =
    target.reason === 'repair' && target.target.length === placementOf(cluster, target.partition).length;
  return isRequired(target) && !separates;
}

/**
 * The host of each member, if some share one and every partition can be kept from depending on a single host.
 * Members that are down or rejoining count: otherwise the loss of a host would lift the rule just when it matters.
 */
function hostsToSeparate(nodes: readonly MapNode[], factor: number): ReadonlyMap<string, string> | undefined {
  const hosts = hostsOf(nodes);
  const staying = nodes.filter(({ standing }) => standing !== 'draining').map(({ nodeId }) => hosts.get(nodeId));
  return new Set(hosts.values()).size < nodes.length && spansEnoughHosts(staying, factor) ? hosts : undefined;
}

/** Whether some host has too many replicas of a partition, although the members span enough hosts. */
export function hasCrowdedHost(cluster: Cluster): boolean {
  const hosts = hostsToSeparate(members(cluster), cluster.replicationFactor);
  return hosts !== undefined && exceedsMinority(cluster, hosts);
}

/** Whether some zone has a majority of a partition, although the members span enough zones. */
export function hasCrowdedZone(cluster: Cluster): boolean {
  const nodes = members(cluster);
  const zones = new Map(
    nodes.map(({ nodeId, labels: { zone } }) => [nodeId, zone === undefined ? nodeId : `zone ${zone}`]),
  );
  const names = [...zones.values()];
  const isShared = new Set(names).size < nodes.length;
  return isShared && spansEnoughHosts(names, cluster.replicationFactor) && exceedsMinority(cluster, zones);
}

/** `domains` has the host or the zone of each node. */
function exceedsMinority(cluster: Cluster, domains: ReadonlyMap<string, string>): boolean {
  return allPartitions(cluster).some((id) => {
    const used = placementOf(cluster, id).map((nodeId) => domains.get(nodeId) ?? nodeId);
    return replicasThatFit(used, minority(cluster.replicationFactor)) < used.length;
  });
}

/** Whether the node must give up its replicas. The directory still lists a wiped node that was removed while joining. */
export function isLeaving({ map, isLost }: Pick<Cluster, 'map' | 'isLost'>, nodeId: NodeId): boolean {
  const standing = map.node(nodeId)?.standing;
  return isLost(nodeId) || standing === 'draining' || standing === 'removed';
}

/** The metadata group is placed like any other. */
export function allPartitions({ map }: Pick<Cluster, 'map'>): readonly PartitionId[] {
  return allGroups(map).map(({ id }) => id);
}

/** The groups for which the directory lists a replica on the node. */
export function groupsOn({ map }: Pick<Cluster, 'map'>, nodeId: NodeId): readonly PartitionId[] {
  return allGroups(map).flatMap(({ id, replicas }) => (replicas.some((one) => one.nodeId === nodeId) ? [id] : []));
}

/** The nodes that hold the partition once its move in flight, if any, has finished. */
export function placementOf({ map, moves }: Pick<Cluster, 'map' | 'moves'>, id: PartitionId): readonly NodeId[] {
  const move = moves.get(id);
  if (move !== undefined) return move.record.target;
  return map.partition(id)?.replicas.map(({ nodeId }) => nodeId) ?? [];
}

/** The nodes that the move gives a new replica. */
export function destinationsOf(
  { map }: Pick<Cluster, 'map'>,
  { partition, target }: PlacementTarget,
): readonly NodeId[] {
  const replicas = map.partition(partition)?.replicas ?? [];
  return target.filter((nodeId) => !replicas.some((replica) => replica.nodeId === nodeId));
}

/**
 * Removes a node that has lost its data from a move's target. A current voter that the move would have replaced stays
 * instead, so that the group does not lose a replica needlessly. That voter already exists, so it needs no catch-up.
 */
export function placementWithout(
  nodeId: NodeId,
  target: readonly NodeId[],
  present: Pick<Configuration, 'voters' | 'hosts'> = { voters: [], hosts: new Map() },
): readonly NodeId[] {
  const left = target.filter((holder) => holder !== nodeId);
  const voting = present.voters.map((replicaId) => present.hosts.get(replicaId) as NodeId);
  const staying = voting.filter((holder) => holder !== nodeId && !target.includes(holder));
  return [...left, ...staying.slice(0, target.length - left.length)];
}

/** Groups a plan's moves by partition. */
export function targetsOf(
  cluster: Pick<Cluster, 'map' | 'moves' | 'isLost'>,
  { moves }: Plan,
): readonly PlacementTarget[] {
  const byPartition = new Map<PartitionId, Plan['moves'][number][]>();
  for (const move of moves) byPartition.set(move.partition, [...(byPartition.get(move.partition) ?? []), move]);
  return [...byPartition].map(([partition, changes]): PlacementTarget => {
    const sources = changes.map(({ from }) => from);
    const destinations = changes.flatMap(({ to }) => (to === undefined ? [] : [to]));
    const kept = placementOf(cluster, partition).filter((nodeId) => !sources.includes(nodeId));
    const lost = sources.some((nodeId) => nodeId !== undefined && cluster.isLost(nodeId));
    // A repair stays required if the plan also moves another replica of its partition for balance.
    const reason = changes.find((change) => change.reason !== 'balance')?.reason ?? 'balance';
    return { partition, target: [...kept, ...destinations], reason: lost ? 'replace' : reason };
  });
}

/**
 * Whether the move in flight may be redirected to `target`. A move normally finishes removing a node before the node
 * may return, because its replica may be quarantined and must then be replaced, not kept.
 *
 * The exception is a move that cannot finish, because the destination that `target` gives up cannot take the replica,
 * because most of the nodes that it keeps are down, or because it drops live replicas and one that it keeps is down.
 * A draining node counts as down, because it may be connected but wiped, and may then not rejoin.
 * Safety: a quarantined replica that is kept this way stays silent, and repeats its request to be removed.
 */
export function mayRedirect(
  { map, moves, isUp, isLow }: Cluster,
  { partition, target, reason }: PlacementTarget,
): boolean {
  const current = placementOf({ map, moves }, partition);
  const held = placementOf({ map, moves: new Map() }, partition);
  const isPurge = moves.get(partition)?.record.reason === 'purge';
  // The quarantined replica may be a new one that the directory does not list, so any node may be the one that returns.
  if (isPurge && (reason === 'balance' || reason === 'join')) return false;
  // A wiped node rejoins only once its purges have ended, and a copy that is added to one could stall it for good.
  if (isPurge && current.every((nodeId) => isUp(nodeId) && target.includes(nodeId))) return false;
  const purgesUnlisted = isPurge && held.every((nodeId) => current.includes(nodeId));
  const returns = target.some((nodeId) => (purgesUnlisted || held.includes(nodeId)) && !current.includes(nodeId));
  const abandoned = current.filter((nodeId) => !held.includes(nodeId) && !target.includes(nodeId));
  const lacksMajority = current.filter(isUp).length < majority(current.length);
  const isDown = (nodeId: NodeId): boolean =>
    !isUp(nodeId) || map.nodes.some((node) => node.nodeId === nodeId && node.standing === 'draining');
  const purged = moves.get(partition)?.record.reason === 'purge' ? 1 : 0;
  const isStuckShrink = current.length < held.length - purged && current.some(isDown);
  return !returns || lacksMajority || isStuckShrink || abandoned.some((nodeId) => isDown(nodeId) || isLow(nodeId));
}

export function summaryOf(cluster: Cluster, plan: Plan): PlanSummary {
  const moves = plan.moves.map(({ partition, from, to }) => ({
    partition,
    from,
    to,
    bytes: cluster.bytesOf(partition),
  }));
  const arriving = moves.filter(({ to }) => to !== undefined);
  return {
    moves,
    replicas: arriving.length,
    bytes: arriving.reduce((sum, { bytes }) => sum + bytes, 0),
    fraction: plan.fraction,
    ideal: plan.ideal,
    risks: [...plan.problems, ...risksOf(cluster)],
  };
}

function risksOf(cluster: Cluster): readonly string[] {
  const down = members(cluster).filter(({ nodeId }) => !cluster.isUp(nodeId));
  if (down.length === 0) return [];
  const names = down.map(({ nodeId }) => nodeId).join(', ');
  return [`${names} can't be reached: partitions with a replica there tolerate fewer node failures in the meantime`];
}

/** Adding a node adds no copies. The warning holds without a planned move too, because a later split can cause one. */
export function singleCopyRisks(cluster: Cluster, joining: NodeId): readonly string[] {
  if (cluster.replicationFactor > 1 || cluster.map.awaitsThirdNode === true) return [];
  const others = members(cluster).filter(({ nodeId, standing }) => nodeId !== joining && standing !== 'draining');
  const advice = others.length < 2 ? 'Add a third node, then run' : 'To keep three copies, run';
  return [
    `the replication factor is 1, so ${joining} will hold the only copy of the data that moves to it, and losing ` +
      `its disk loses that data. ${advice}: flotilla replicas 3`,
  ];
}

function members({ map }: Cluster): readonly MapNode[] {
  return map.nodes.filter(({ standing }) => standing !== 'removed');
}

/** Why the node cannot be removed. Undefined if it can. */
export function refusalToRemove(cluster: Cluster, nodeId: NodeId): string | undefined {
  const { replicationFactor } = cluster;
  const left = members(cluster).filter(
    (node) => node.nodeId !== nodeId && node.standing === 'up' && !cluster.isLost(node.nodeId),
  );
  if (left.length < replicationFactor) {
    return `${left.length} nodes would be left, but the replication factor is ${replicationFactor}: add a node first`;
  }
  const hosts = hostsToSeparate(members(cluster), replicationFactor);
  if (hosts !== undefined && cluster.map.nodes.some((node) => node.nodeId === nodeId && node.standing === 'up')) {
    const hostsLeft = left.map((node) => hosts.get(node.nodeId));
    const fitting = (some: readonly unknown[]): number => replicasThatFit(some, minority(replicationFactor));
    // Another host's outage does not prevent a drain whose replicas can stay on the node's own host.
    if (fitting(hostsLeft) < Math.min(replicationFactor, fitting([...hostsLeft, hosts.get(nodeId)]))) {
      return `${tooFewHosts(replicationFactor)} without ${nodeId}: first add a node on its host or on a new one`;
    }
  }
  return missingMajority(cluster);
}

/** Why the replication factor cannot be set to `factor` now. Undefined if it can. */
export function refusalToSetFactor(cluster: Cluster, factor: number): string | undefined {
  if (factor === cluster.replicationFactor) return undefined;
  const up = members(cluster).filter(({ nodeId, standing }) => standing === 'up' && cluster.isUp(nodeId));
  if (up.length < factor) {
    const available = up.length === 1 ? '1 is' : `${up.length} are`;
    return `replication factor ${factor} needs ${factor} nodes that are up, but only ${available}: add or start nodes first`;
  }
  const hosts = [factor, cluster.replicationFactor].map((one) => hostsToSeparate(members(cluster), one)).find(Boolean);
  const hostsUp = up.map(({ nodeId }) => hosts?.get(nodeId));
  if (hosts !== undefined && factor > 1 && !spansEnoughHosts(hostsUp, factor)) {
    return `${tooFewHosts(factor)} on the nodes that are up: add or start nodes on other hosts first`;
  }
  return missingMajority(cluster);
}

function tooFewHosts(factor: number): string {
  return `one host would hold a majority of the ${factor} replicas`;
}

function missingMajority(cluster: Cluster): string | undefined {
  for (const id of allPartitions(cluster)) {
    const holders = placementOf(cluster, id);
    const up = holders.filter((holder) => cluster.isUp(holder));
    if (up.length >= majority(holders.length)) continue;
    return `${nameGroup(id)} has no majority now (${up.length} of ${holders.length} nodes are up): bring its nodes back first`;
  }
  return undefined;
}

function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}
