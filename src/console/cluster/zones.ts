import type { Member } from '../api/types.ts';

export interface ZoneGroup {
  /** Undefined for the nodes that have no `zone` label. */
  readonly zone: string | undefined;
  readonly nodes: readonly Member[];
}

/** Sorted by name. The nodes without a zone come last. */
export function groupByZone(nodes: readonly Member[]): ZoneGroup[] {
  const names = [...new Set(nodes.flatMap(({ labels }) => labels['zone'] ?? []))].sort();
  return [...names, undefined]
    .map((zone) => ({ zone, nodes: nodes.filter(({ labels }) => labels['zone'] === zone) }))
    .filter((group) => group.nodes.length > 0);
}
