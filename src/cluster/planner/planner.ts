/**
 * Plans replica moves as nodes join, leave and fail.
 *
 * Unlike at bootstrap (`placement.ts`), every move copies data. A plan therefore makes the required moves first, then
 * balances, and moves no more than necessary. The ring breaks ties, so a node that joins or leaves affects only its own
 * share. Plans are deterministic and independent of input order, and planning again from a result yields no moves.
 */
import { balance } from './balance.ts';
import { balanceLoads } from './chains.ts';
import { Draft } from './draft.ts';
import { MoveLinks } from './links.ts';
import { changesOf, isArrival, leastArrivals } from './outcome.ts';
import { placeRequired } from './placing.ts';
import { problemsOf } from './problems.ts';
import { allowsTeams, formTeams } from './teams.ts';
import { spreadOverZones } from './zones.ts';
import type { PlanRequest, Plan } from './types.ts';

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
  balanceLoads(draft, new MoveLinks(draft, 'free'));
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
