/** Finds the links that are broken between running nodes, in a cluster's status and its nodes' statistics. */

export interface BrokenLink {
  readonly from: string;
  /** Sorted. */
  readonly to: readonly string[];
  /** Only the connections that `from` dials are known to be missing. */
  readonly isOneWay: boolean;
}

interface GroupCuts {
  readonly quorum?: { readonly cuts: readonly (readonly string[])[] } | undefined;
}

interface NodeConnections {
  readonly id: string;
  readonly reachable: boolean;
  readonly missingConnections?: { readonly to: readonly string[]; readonly from: readonly string[] } | undefined;
}

/**
 * The groups show broken links between their voters. The statistics add the direction, and the other links. `running`
 * names nodes that are known to run, although they may not have reported.
 */
export function brokenLinks(
  groups: readonly GroupCuts[],
  stats: readonly NodeConnections[],
  running: readonly string[] = [],
): BrokenLink[] {
  const alive = new Set([...running, ...stats.filter(({ reachable }) => reachable).map(({ id }) => id)]);
  // Node ids contain no spaces.
  const missing = new Set<string>();
  for (const { id, missingConnections: { to = [], from = [] } = {} } of stats) {
    // A peer that has a connection in one direction runs.
    for (const peer of to) if (alive.has(peer) || !from.includes(peer)) missing.add(`${id} ${peer}`);
    for (const peer of from) if (alive.has(peer) || !to.includes(peer)) missing.add(`${peer} ${id}`);
  }
  for (const [one, other] of groups.flatMap(({ quorum }) => quorum?.cuts ?? [])) {
    if (missing.has(`${one} ${other}`) || missing.has(`${other} ${one}`)) continue;
    missing.add(`${one} ${other}`).add(`${other} ${one}`);
  }
  const links = new Map<string, BrokenLink>();
  for (const [from = '', to = ''] of [...missing].sort().map((pair) => pair.split(' '))) {
    const isOneWay = !missing.has(`${to} ${from}`);
    if (!isOneWay && to < from) continue;
    const key = `${from} ${isOneWay}`;
    links.set(key, { from, to: [...(links.get(key)?.to ?? []), to], isOneWay });
  }
  return [...links.values()];
}

/** For example "n3 cannot connect to n1, n2, although the other direction works". */
export function describeLink({ from, to, isOneWay }: BrokenLink): string {
  if (isOneWay) return `${from} cannot connect to ${to.join(', ')}, although the other direction works`;
  return `the ${to.length === 1 ? 'link' : 'links'} between ${from} and ${to.join(', ')} ${to.length === 1 ? 'is' : 'are'} down`;
}
