/**
 * Plans replica moves as nodes join, leave and fail.
 *
 * Unlike at bootstrap (`placement.ts`), every move copies data. A plan therefore makes the required moves first, then
 * balances, and moves no more than necessary. The ring breaks ties, so a node that joins or leaves affects only its own
 * share. Plans are deterministic and independent of input order, and planning again from a result yields no moves.
 */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import { balance } from './balance.ts';
import { balanceLoads } from './chains.ts';
import { Draft } from './draft.ts';
import { Links } from './links.ts';
import { changesOf, isArrival, leastArrivals } from './outcome.ts';
import { placeRequired } from './placing.ts';
import { problemsOf } from './problems.ts';
import { allowsTeams, formTeams } from './teams.ts';
import { spreadOverZones } from './zones.ts';

export interface PlanNode {
  readonly nodeId: NodeId;
  readonly labels: Readonly<Record<string, string>>;
  /** The node's relative share of replicas. Greater than 0, and normally 1. */
  readonly weight: number;
  /**
   * `takes`: may receive replicas. `keeps`: down, low on disk space or about to join; it receives none, and loses only
   * those above the replication factor. `leaves`: draining or lost; it must give up all its replicas.
   */
  readonly standing: 'takes' | 'keeps' | 'leaves';
}

export interface PlanPartition {
  readonly id: PartitionId;
  /** The holders once the moves in flight have finished. A node that is not in the request counts as leaving. */
  readonly replicas: readonly NodeId[];
  /** Not used for planning, which counts replicas regardless of their size. */
  readonly bytes: number;
}

export interface PlanRequest {
  readonly nodes: readonly PlanNode[];
  readonly partitions: readonly PlanPartition[];
  readonly replicationFactor: number;
  /** The most replicas of a partition on nodes with the same `host` label. It outranks zones and balance. */
  readonly perHostMax?: number;
  /** Points on the ring of a node of weight 1. */
  readonly virtualNodes: number;
  /** Also rebalance, beyond the required moves. */
  readonly balance: boolean;
  /** With `balance`, also regroup the replicas into few distinct sets. */
  readonly teams?: boolean;
}

/** The move of one replica. Without `from` it adds a replica, and without `to` it removes one. */
export interface Planned {
  readonly partition: PartitionId;
  readonly from: NodeId | undefined;
  readonly to: NodeId | undefined;
  readonly reason: 'drain' | 'repair' | 'balance';
}

export interface Plan {
  /** Sorted by partition. The moves of one partition are meant to be executed together. */
  readonly moves: readonly Planned[];
  /** The number of new replicas, as a fraction of all replicas. */
  readonly fraction: number;
  /**
   * A lower bound on `fraction`. It counts the leaving and missing replicas that can be placed and, with `balance`, how
   * far nodes are outside their rounded quotas. If labels keep a node from its quota, its planned load is used instead.
   * Moves that only separate zones and hosts, or form teams, are not counted.
   */
  readonly ideal: number;
  /** Describes what could not be placed, and why. */
  readonly problems: readonly string[];
}

/**
 * - Replicas of leaving nodes are moved, missing ones are added and surplus ones dropped. The choices minimize shared
 *   zones, then shared hosts, then imbalance. A replica that no node can receive stays where it is.
 * - No zone keeps a majority of a partition if the `takes` nodes allow that, whatever their quotas.
 * - With `balance`, replicas then move as long as that separates zones or hosts, or brings loads closer to the quotas,
 *   which divide the replicas of the `takes` nodes by weight. No such move increases a partition's label sharing. If
 *   all nodes are `takes` and have no labels, every load ends less than one from its quota.
 * - No node has two replicas of a partition, and no partition ends with fewer than it had, up to the replication
 *   factor. One that has more loses those on unavailable nodes first.
 * - With `perHostMax`, no replica goes to a host that is full, even if it must then stay on a lost node, and replicas
 *   leave a host that has too many. No plan gives a host a majority of a partition that had none on any host.
 * - With `teams`, a healthy cluster is then regrouped. Its balance and its total label sharing get no worse.
 */
export function planMoves(request: PlanRequest): Plan {
  const draft = new Draft(request);
  placeRequired(draft);
  spreadOverZones(draft);
  // Redirect the required moves to the nodes where they improve the balance most.
  balanceLoads(draft, new Links(draft, 'free'));
  const regroups = mayRegroup(request, draft);
  if (request.balance) balance(draft);
  if (regroups) formTeams(draft);
  const moves = draft.partitions.flatMap((partition) => changesOf(draft, partition));
  const replicas = Math.max(1, draft.partitions.length * draft.replicationFactor);
  return {
    moves,
    fraction: moves.filter(isArrival).length / replicas,
    ideal: leastArrivals(draft, request.balance) / replicas,
    problems: problemsOf(draft),
  };
}

/** A repair must not wait for copies that only serve teams, and the team of a lost node is kept for its return. */
function mayRegroup(request: PlanRequest, draft: Draft): boolean {
  const factor = request.replicationFactor;
  if (!request.balance || request.teams !== true || !allowsTeams({ nodes: draft.takers.length, factor })) return false;
  if (request.nodes.some(({ standing }) => standing === 'leaves')) return false;
  return draft.partitions.every(
    ({ before, holders, leaving }) =>
      leaving.length === 0 &&
      before.length === factor &&
      before.every((node) => draft.takes(node) && holders.includes(node)),
  );
}
