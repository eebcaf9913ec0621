/** Finds the teams of a placement, and measures how scattered it is. */
import type { NodeIndex } from './draft.ts';
import type { Members } from './team-shares.ts';

/** The holders of each partition, in the order of `Draft.partitions`. The first is the metadata group. */
export type ReplicaLayout = readonly Members[];

export interface Team {
  readonly members: Members;
  /** The number of its partitions. */
  count: number;
}

/** Peers, then replica sets, then the imbalance without the metadata group, which limits how evenly leaders spread. */
export const scatter: readonly ((layout: ReplicaLayout) => number)[] = [
  mostPeers,
  allPeers,
  (layout) => teamsIn(layout).length,
  (layout) => sum([...byMember(teamsIn(layout.slice(1))).values()].map((teams) => partitionsOf(teams) ** 2)),
];

function peerCounts(layout: ReplicaLayout): readonly number[] {
  return [...byMember(teamsIn(layout)).values()].map(
    (teams) => new Set(teams.flatMap(({ members }) => members)).size - 1,
  );
}

export function allPeers(layout: ReplicaLayout): number {
  return sum(peerCounts(layout));
}

export function mostPeers(layout: ReplicaLayout): number {
  return Math.max(0, ...peerCounts(layout));
}

/** In order of first occurrence. */
export function teamsIn(layout: ReplicaLayout): readonly Team[] {
  const teams = new Map<string, Team>();
  for (const members of layout) {
    const key = members.join();
    teams.set(key, { members, count: (teams.get(key)?.count ?? 0) + 1 });
  }
  return [...teams.values()];
}

export function byMember(teams: readonly Team[]): ReadonlyMap<NodeIndex, readonly Team[]> {
  const teamsOf = new Map<NodeIndex, Team[]>();
  for (const team of teams) {
    for (const node of team.members) {
      teamsOf.getOrInsert(node, []).push(team);
    }
  }
  return teamsOf;
}

export function partitionsOf(teams: readonly Team[]): number {
  return sum(teams.map(({ count }) => count));
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
