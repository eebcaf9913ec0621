/** Sums up a node's round trips to its peers in a table cell, for a cluster of any size. */
import type { LayoutNode } from './survival.ts';
import { spansZones } from './zone-advice.ts';

const itemsMax = 4;

/**
 * The longest round trip to each zone, as in "a: 0.3 ms", or without zones to each peer. Of more than a few, only the
 * nearest and the farthest.
 */
export function summarizeRoundTrips(
  roundTripsMs: Readonly<Record<string, number>>,
  nodes: readonly LayoutNode[],
): string[] {
  const zones = new Map(spansZones(nodes) ? nodes.map(({ nodeId, labels }) => [nodeId, labels['zone']]) : []);
  const longest = new Map<string, number>();
  for (const [peer, ms] of Object.entries(roundTripsMs)) {
    const name = zones.get(peer) ?? peer;
    longest.set(name, Math.max(ms, longest.get(name) ?? 0));
  }
  const describe = ([name, ms]: [string, number]): string => `${name}: ${formatRoundTrip(ms)}`;
  if (longest.size <= itemsMax) return [...longest].map(describe).sort();
  const sorted = [...longest].sort(([, oneMs], [, otherMs]) => oneMs - otherMs).map(describe);
  return [`nearest ${sorted.at(0) ?? ''}`, `farthest ${sorted.at(-1) ?? ''}`];
}

export function formatRoundTrip(ms: number): string {
  return `${ms.toFixed(ms < 9.95 ? 1 : 0)} ms`;
}
