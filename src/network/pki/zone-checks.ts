/** Refuses zones that are mistakes. Each would make the cluster survive less than its labels promise. */
import { isLoopback } from '../../base/loopback.ts';
import { similarZones } from '../../topology/zone-advice.ts';
import type { NodeAddress } from './node-list.ts';
import { SetupError } from './setup-error.ts';

/** A further node on a host is in that host's zone, if it has exactly one. */
export function withZoneOfHost(node: NodeAddress, earlier: readonly NodeAddress[]): NodeAddress {
  const [zone, ...others] = new Set(earlier.filter(({ host }) => host === node.host).map((known) => known.zone));
  return node.zone !== undefined || zone === undefined || others.length > 0 ? node : { ...node, zone };
}

/** `all` includes `added`. A mistake among the other nodes alone is not refused, because it cannot be changed here. */
export function checkZones(all: readonly NodeAddress[], added: readonly NodeAddress[]): void {
  const earlier = all.filter((node) => !added.includes(node));
  for (const node of added) {
    const problem = all.map((other) => conflictOf(node, other, earlier)).find((found) => found !== undefined);
    if (problem !== undefined) throw new SetupError(problem);
  }
}

function conflictOf(node: NodeAddress, other: NodeAddress, earlier: readonly NodeAddress[]): string | undefined {
  const { nodeId, host, zone } = node;
  if (other.zone === undefined) return undefined;
  if (zone === undefined) {
    return `${nodeId} has no zone, but ${other.nodeId} has one. Add it, as in ${nodeId}=${host}@${other.zone}.`;
  }
  // Several zones on loopback are a trial. Elsewhere this also catches `user@host`.
  if (host === other.host && zone !== other.zone && !isLoopback(host)) {
    return `the host ${host} cannot be in both zones ${zone} and ${other.zone}. The text after an @ is the zone.`;
  }
  if (earlier.some((known) => known.zone === zone)) return undefined;
  const [similar] = similarZones([zone, other.zone]);
  return similar && `${similar}. Use one spelling.`;
}
