/**
 * Regroups a balanced draft into teams: few distinct replica sets, so that a node has few peers (Copysets, Cidon et al.
 * 2013). Loads stay as they are, except that nodes with equal quotas may swap them.
 *
 * With three replicas and equal nodes, a node then has these peers:
 * - Two, if the number of nodes is a multiple of three, without zones or in three equal zones.
 * - With any other number and no zones, most have two, but the last four or five nodes have three or four.
 * - Up to four, if three zones differ in size by one node and the teams overlap like neighbours on a ring.
 *
 * A join copies up to about twice the new node's share. It copies more only if that saves many peers, which happens
 * mostly with unequal weights. Above a dozen nodes, a join into one of three zones would copy too much for a new ring,
 * so the node shares data with many teams until the other zones have grown too. The minimum that a plan shows counts
 * only the moves for balance.
 */
import { balance } from './balance.ts';
import { firstBy } from './choice.ts';
import type { Draft, NodeIndex } from './draft.ts';
import {
  allPeers,
  byMember,
  mostPeers,
  partitionsOf,
  scatter,
  sum,
  teamsIn,
  type ReplicaLayout,
  type Team,
} from './layout.ts';
import { TeamShares, type Members } from './team-shares.ts';

/** The most copies for a ring, as a multiple of those for separate teams. */
const ringCostMax = 1.5;

/** With too few nodes for two teams, every node shares data with nearly all others anyway. */
export function allowsTeams({ nodes, factor }: { readonly nodes: number; readonly factor: number }): boolean {
  return factor > 1 && nodes >= 2 * factor;
}

/**
 * Starts from where the data is, and repeats until a new plan would change nothing. Terminates because `balance` only
 * improves separation or loads, and regrouping reduces `scatter` without harming either.
 */
export function formTeams(draft: Draft): void {
  const before = draft.partitions.map((partition) => partition.before);
  if (maybeRegroup(draft, before)) balance(draft);
  while (maybeRegroup(draft, layoutOf(draft))) balance(draft);
}

function layoutOf(draft: Draft): ReplicaLayout {
  return draft.partitions.map(({ holders }) => holders.toSorted((a, b) => a - b));
}

function maybeRegroup(draft: Draft, origin: ReplicaLayout): boolean {
  const planned = layoutOf(draft);
  const candidates = (['separate', 'ring'] as const).flatMap((shape) => {
    const teams = chooseTeams(draft, origin, shape);
    return teams === undefined ? [] : [assign(draft, origin, teams)];
  });
  const copies = (layout: ReplicaLayout): number =>
    sum(layout.map((members, i) => members.filter((node) => !origin[i]?.includes(node)).length));
  // Twice the copies that the balance needs, and enough for two partitions to swap teams.
  const copiesMax = 2 * copies(planned) + 2 * draft.replicationFactor;
  const [first, second] = candidates.filter((layout) => copies(layout) <= copiesMax || isFarBetter(draft, layout));
  // A new ring shifts every node a little, which costs too much when one node joins many.
  const ringPays =
    first && second && mostPeers(second) < mostPeers(first) && copies(second) <= ringCostMax * copies(first);
  const regrouped = (ringPays ? second : first) ?? planned;
  if (firstBy([planned, regrouped], scatter) === planned) return false;
  for (const [i, partition] of draft.partitions.entries()) draft.place(partition, regrouped[i] as Members);
  return true;
}

/** Whether the layout saves a third of all peers, or brings every node down to the peers that it has on a ring. */
function isFarBetter(draft: Draft, layout: ReplicaLayout): boolean {
  const planned = layoutOf(draft);
  const ringPeers = 2 * (draft.replicationFactor - 1);
  if (3 * allPeers(layout) <= 2 * allPeers(planned)) return true;
  return mostPeers(layout) <= ringPeers && mostPeers(layout) < mostPeers(planned);
}

/**
 * Each team takes all that it can, so equal nodes form separate teams and only the last few overlap. Existing teams
 * come first, which confines a join to few of them. Undefined at a dead end, which needs hosts that span zones.
 *
 * Unequal nodes or zones leave remainders. With `separate`, the last nodes share all of those and have many peers. In a
 * `ring`, each team's remainder goes to the next team.
 */
function chooseTeams(draft: Draft, origin: ReplicaLayout, shape: 'separate' | 'ring'): Team[] | undefined {
  // The metadata group serves no keys, so its nodes can best afford one more replica.
  const shares = new TeamShares(draft, origin[0] ?? []);
  const existing = teamsIn(origin);
  const teamsOf = byMember(existing);
  const chosen: Team[] = [];
  let open = closestFirst(existing);
  while (shares.partitionsLeft > 0) {
    open = open.filter((members) => members.every((node) => shares.left(node) > 0));
    const unfilled = shape === 'ring' ? (chosen.at(-1)?.members ?? []).filter((node) => shares.left(node) > 0) : [];
    const continuing = open.filter((members) => unfilled.every((node) => members.includes(node)));
    const candidates = [...continuing, ...newTeam(draft, { shares, teamsOf, unfilled })];
    const fillsMember = (members: Members): boolean =>
      members.map((node) => shares.left(node)).includes(shares.capacity(members));
    const members = candidates.find(fillsMember) ?? candidates.find((some) => shares.capacity(some) > 0);
    if (members === undefined) return undefined;
    chosen.push({ members, count: shares.take(members) });
  }
  return chosen;
}

/**
 * Sorts by the part of its members' replicas that a team accounts for. Early teams get the rounded-up quotas, so ties
 * go to the team of the metadata group, which serves no keys, and then to larger teams.
 */
function closestFirst(teams: readonly Team[]): readonly Members[] {
  const loads = new Map([...byMember(teams)].map(([node, own]) => [node, partitionsOf(own)]));
  return teams
    .map(({ members, count }, i) => ({
      members,
      part: count / sum(members.map((node) => loads.get(node) ?? 0)),
      size: i === 0 ? Infinity : count,
    }))
    .sort((a, b) => b.part - a.part || b.size - a.size)
    .map(({ members }) => members);
}

interface TeamSearch {
  readonly shares: TeamShares;
  /** The existing teams of each node. */
  readonly teamsOf: ReadonlyMap<NodeIndex, readonly Team[]>;
  /** The members of the previous team that should be in this one too. */
  readonly unfilled: Members;
}

/** Prefers nodes that the team cannot do without, then those that share most data with its members. */
function newTeam(draft: Draft, { shares, teamsOf, unfilled }: TeamSearch): [Members] | [] {
  const members: NodeIndex[] = [];
  const shared = new Map<NodeIndex, number>();
  while (members.length < draft.replicationFactor) {
    const candidates = draft.takers.filter((node) => shares.mayJoin(members, node));
    const next = firstBy(candidates, [
      (node) => -shares.need(members, node, 1),
      (node) => Number(!unfilled.includes(node)),
      (node) => -shares.need(members, node, shares.left(node) / 2),
      (node) => -(shared.get(node) ?? 0),
      (node) => Number(teamsOf.has(node)),
      (node) => -draft.quotaOf(node).quota,
    ]);
    if (next === undefined) return [];
    members.push(next);
    for (const team of teamsOf.get(next) ?? []) {
      for (const node of team.members) shared.set(node, (shared.get(node) ?? 0) + team.count);
    }
  }
  return [members.sort((a, b) => a - b)];
}

/** Gives each partition a team, first those that need no copy, then those that need one, and so on. Uses up `teams`. */
function assign(draft: Draft, origin: ReplicaLayout, teams: readonly Team[]): ReplicaLayout {
  const teamsOf = byMember(teams);
  const layout: Members[] = [];
  for (let kept = draft.replicationFactor; kept >= 0; kept--) {
    for (const [i, holders] of origin.entries()) {
      if (layout[i] !== undefined) continue;
      const near = kept === 0 ? teams : holders.flatMap((node) => teamsOf.get(node) ?? []);
      const fitting = near.filter(
        ({ members, count }) => count > 0 && members.filter((node) => holders.includes(node)).length >= kept,
      );
      const team = firstBy(fitting, [({ count }) => -count]);
      if (team === undefined) continue;
      team.count -= 1;
      layout[i] = team.members;
    }
  }
  return layout;
}
