/** Which failures a cluster survives, that is, after which of them every Raft group still has a quorum. */
import { spareVoters, survives, type Voters } from './group-survival.ts';

export interface SurvivalLayout {
  /** The members. The `zone` label is the only one that counts. */
  readonly nodes: readonly LayoutNode[];
  readonly partitions: readonly Voters[];
  readonly metadata?: Voters | undefined;
}

export interface LayoutNode {
  readonly nodeId: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly isDown?: boolean;
  readonly isDraining?: boolean;
}

/** The groups that have no quorum. */
export interface Outage {
  readonly partitions: number;
  readonly metadata: boolean;
}

export interface Survival {
  /** How many more nodes may fail, whichever they are. -1 if a group has no quorum already. */
  readonly nodes: number;
  /** Sorted by name. Empty if no node has a zone. */
  readonly zones: readonly ZoneSurvival[];
}

export interface ZoneSurvival {
  readonly zone: string;
  /** All of its nodes are down already. */
  readonly down: boolean;
  readonly mayFail: boolean;
  readonly stops: Outage;
}

/** As the API returns it. */
export interface SurvivalReport extends Survival {
  readonly summary: string;
}

export function survivalOf(layout: SurvivalLayout): Survival {
  const { nodes, partitions, metadata } = layout;
  const groups = metadata === undefined ? partitions : [...partitions, metadata];
  const names = new Set(nodes.flatMap(({ labels }) => labels['zone'] ?? []));
  const zones = [...names].sort().map((zone): ZoneSurvival => {
    const members = nodes.filter(({ labels }) => labels['zone'] === zone);
    const stops = outageWithout(layout, new Set(members.map(({ nodeId }) => nodeId)));
    const down = members.every(({ isDown }) => isDown === true);
    return { zone, down, mayFail: stops.partitions === 0 && !stops.metadata, stops };
  });
  return { nodes: Math.max(-1, Math.min(nodes.length, ...groups.map(spareVoters))), zones };
}

export function reportSurvival(layout: SurvivalLayout): SurvivalReport {
  const survival = survivalOf(layout);
  const unknown = survival.zones.length === 0 ? 0 : nodesWithoutZone(layout).length;
  const caveat = unknown === 0 ? '' : `; ${unknown} ${unknown === 1 ? 'node has' : 'nodes have'} no zone`;
  return { ...survival, summary: describeSurvival(survival, layout.partitions.length) + caveat };
}

/** They count as outside every zone, although they may in fact fail with one. */
export function nodesWithoutZone({ nodes }: SurvivalLayout): string[] {
  return nodes.filter(({ labels }) => labels['zone'] === undefined).map(({ nodeId }) => nodeId);
}

/** The groups that have no quorum once these nodes have failed too. */
export function outageWithout({ partitions, metadata }: SurvivalLayout, lost: ReadonlySet<string>): Outage {
  const stops = (group: Voters): boolean => !survives(group, lost);
  return { partitions: partitions.filter(stops).length, metadata: metadata !== undefined && stops(metadata) };
}

/**
 * For example "1 node may fail, or zone b; losing zone a would stop 2 of 6 partitions". `partitions` is their total.
 * Zone names are the user's text, so escape the result for a terminal.
 */
export function describeSurvival({ nodes, zones }: Survival, partitions: number): string {
  if (nodes < 0) return 'no node may fail: a quorum is already lost';
  const count = nodes === 0 ? 'no node may fail' : `${nodes} ${nodes === 1 ? 'node' : 'nodes'} may fail`;
  const safe = zones.filter(({ mayFail, down }) => mayFail && !down);
  const safeNames = `${safe.length > 1 ? 'any one of ' : ''}${nameZones(safe, 'and')}`;
  const exception = `but some nodes outside ${safe.length > 1 ? 'them' : 'it'} must not`;
  const withZones = nodes === 0 ? `${safeNames} may fail, ${exception}` : `${count}, or ${safeNames}`;
  return [safe.length === 0 ? count : withZones, ...describeZoneLosses(zones, partitions)].join('; ');
}

/** Clauses on the zones that must not fail. Zones whose loss stops as much share one. */
export function describeZoneLosses(zones: readonly ZoneSurvival[], partitions: number): string[] {
  const byOutage = new Map<string, ZoneSurvival[]>();
  for (const zone of zones) {
    const outage = describeOutage(zone.stops, partitions);
    if (outage !== undefined && !zone.down) byOutage.set(outage, [...(byOutage.get(outage) ?? []), zone]);
  }
  return Array.from(byOutage, ([outage, alike]) => `losing ${nameZones(alike, 'or')} would stop ${outage}`);
}

/** For example "2 of 6 partitions and the metadata group". Undefined if no group is affected. */
export function describeOutage({ partitions, metadata }: Outage, total: number): string | undefined {
  const parts: string[] = [];
  if (partitions > 0) parts.push(describePartitions(partitions, total));
  if (metadata) parts.push('the metadata group');
  return parts.length === 0 ? undefined : parts.join(' and ');
}

/** For example "2 of 6 partitions". `count` is above 0. */
export function describePartitions(count: number, total: number): string {
  if (total === 1) return 'the only partition';
  return `${count.toLocaleString('en-US')} of ${total.toLocaleString('en-US')} partitions`;
}

/** For example "zone a", "zones a, b and c" or "zone a or b". A name that is not a plain word is quoted. */
export function nameZones(zones: readonly { readonly zone: string }[], conjunction: 'and' | 'or'): string {
  const names = zones.map(({ zone }) => (/^[\p{L}\p{N}_.-]+$/u.test(zone) ? zone : JSON.stringify(zone)));
  const last = names.pop() ?? '';
  if (names.length === 0) return `zone ${last}`;
  return `${conjunction === 'and' ? 'zones' : 'zone'} ${names.join(', ')} ${conjunction} ${last}`;
}
