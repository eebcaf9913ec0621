/**
 * Which failures one Raft group survives.
 *
 * A failure may take the leader, so the voters that remain must be able to elect one. They can if they include a
 * majority whose members are all linked to each other: its most up-to-date member gets the votes of the others. One
 * voter with links to a majority is not enough, because its log may be older than theirs.
 */

/** The node ids of one Raft group. */
export interface Voters {
  readonly voters: readonly string[];
  /** During a change of members, a quorum also needs a majority of these previous voters. */
  readonly outgoing?: readonly string[] | undefined;
  /** The voters of either kind that count towards a quorum now. By default, all do. */
  readonly healthy?: readonly string[];
  /** Pairs of voters whose link does not work in both directions. */
  readonly cuts?: readonly (readonly string[])[] | undefined;
  /** No voter may fail then, because no leader vouches for the others. */
  readonly isLeaderless?: boolean;
}

/** How many of the healthy voters may fail, whichever they are. Negative without a quorum. */
export function spareVoters(group: Voters): number {
  const healthy = healthyOf(group);
  const spare = beyondQuorum(group, healthy);
  if (spare < 0 || (group.cuts === undefined && group.isLeaderless !== true)) return spare;
  return lossesTolerated(
    group,
    healthy.map((nodeId) => [nodeId]),
  );
}

/** How many of the `domains` may fail, whichever they are. Each lists nodes that fail together. -1 without a quorum. */
export function lossesTolerated(group: Voters, domains: readonly (readonly string[])[]): number {
  // Each set of domains is visited once, in ascending order. The smallest one that stops the group decides.
  const fewestStopping = (lost: readonly string[], from: number): number => {
    if (!survives(group, new Set(lost))) return 0;
    const counts = domains.slice(from).map((domain, at) => 1 + fewestStopping([...lost, ...domain], from + at + 1));
    return Math.min(Infinity, ...counts);
  };
  return Math.min(domains.length, fewestStopping([], 0) - 1);
}

/** Whether the group has a quorum once these nodes have failed too. */
export function survives(group: Voters, lost: ReadonlySet<string>): boolean {
  const healthy = healthyOf(group);
  const remaining = healthy.filter((nodeId) => !lost.has(nodeId));
  if (remaining.length < healthy.length) return group.isLeaderless !== true && hasLinkedQuorum(group, remaining);
  // A leader that stays needs only its own links, without which its followers would not be healthy.
  return group.isLeaderless === true ? hasLinkedQuorum(group, healthy) : beyondQuorum(group, healthy) >= 0;
}

function hasLinkedQuorum(group: Voters, nodes: readonly string[]): boolean {
  if (beyondQuorum(group, nodes) < 0) return false;
  const cut = group.cuts?.find((ends) => ends.every((end) => nodes.includes(end)));
  const without = (end: string): string[] => nodes.filter((nodeId) => nodeId !== end);
  return cut === undefined || cut.some((end) => hasLinkedQuorum(group, without(end)));
}

/** The number of `nodes` beyond a majority, in the set of voters where that is smallest. */
function beyondQuorum({ voters, outgoing = [] }: Voters, nodes: readonly string[]): number {
  const beyondMajority = (set: readonly string[]): number =>
    set.filter((nodeId) => nodes.includes(nodeId)).length - Math.floor(set.length / 2) - 1;
  return outgoing.length === 0 ? beyondMajority(voters) : Math.min(beyondMajority(voters), beyondMajority(outgoing));
}

function healthyOf({ voters, outgoing = [], healthy }: Voters): readonly string[] {
  return healthy ?? [...new Set([...voters, ...outgoing])];
}
