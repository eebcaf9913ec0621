/** Whether all running nodes can connect to each other. */
import { brokenLinks, describeLink, type BrokenLink } from '../../topology/broken-links.ts';
import { FlotillaError } from '../../client/connect.ts';
import { groupsOf } from '../cluster/groups.ts';
import type { Probe } from '../session/readiness-probe.ts';
import { warn, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';
import { otherClusterNodes } from './other-cluster-check.ts';

/**
 * The address of a node that sees more of the cluster, if the one that gave the status is cut off: it takes a majority
 * to be down, although some of those nodes say that they are ready.
 */
export function betterWitness(observed: Observation): string | undefined {
  if (otherClusterNodes(observed).size > 0) return undefined;
  const { probes } = observed;
  const { nodes } = observed.status;
  const down = nodes.filter(({ state }) => state === 'down');
  return 2 * down.length > nodes.length ? down.find(({ nodeId }) => isReady(probes.get(nodeId)))?.http : undefined;
}

function isReady(probe: Probe | undefined): boolean {
  return probe !== undefined && 'reasons' in probe && probe.reasons.length === 0;
}

/** Returns no finding while all links work. The `outside` nodes lack links for a cause that is reported already. */
export function linkFindings({ status, stats, probes }: Observation, outside: readonly string[]): Finding[] {
  // A node that responds but is not ready may be starting, and then has no connections yet.
  const ready = [...probes.keys()].filter((id) => isReady(probes.get(id)));
  const addressOf = (id: string): string => status.nodes.find(({ nodeId }) => nodeId === id)?.peer ?? id;
  const advise = ({ from, to, isOneWay }: BrokenLink): string =>
    `Let ${from} connect to ${to.map(addressOf).join(', ')}${isOneWay ? '' : `, and ${to.join(', ')} to ${addressOf(from)}`}: ` +
    'check firewalls, routes, peer.advertise and certificates. Stop no node until then. ' +
    'See docs/operations/recovery.md#a-link-is-broken.';
  const links = brokenLinks(groupsOf(status), stats instanceof FlotillaError ? [] : stats, ready);
  return links
    .map((link) => ({ ...link, to: link.to.filter((id) => !outside.includes(id)) }))
    .filter(({ from, to }) => !outside.includes(from) && to.length > 0)
    .map((link) => warn(describeLink(link), advise(link)));
}
