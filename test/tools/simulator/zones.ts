/** The zones of a simulated cluster, and the distances between them. */
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Random } from './random.ts';

export interface ZoneLayout {
  /** The zones of `n1`, `n2` and so on, repeated for further nodes. If it is empty, nodes have no labels. */
  readonly zones: readonly string[];
  /** A round trip between two zones takes the larger of their values. A zone that is omitted has 0. */
  readonly zoneRoundTripsMs: Readonly<Record<string, number>>;
  /** `placement.leaderZones` of every node. */
  readonly leaderZones: readonly string[];
}

export const noZones: ZoneLayout = { zones: [], zoneRoundTripsMs: {}, leaderZones: [] };

/** Equal and unequal zones, and two zones, which cannot be kept from holding majorities. */
const layouts = ['a b c', 'a b c', 'a b c a b', 'a b c a a a b', 'a a b b c', 'a b c d', 'a a b'];

/** Either all zones are far apart, or one is far from the others. */
export function drawZones(random: Random): ZoneLayout {
  const zones = random.pick(layouts).split(' ');
  const names = random.shuffle([...new Set(zones)]);
  const distant = random.chance(0.5) ? names : [random.pick(names)];
  return {
    zones,
    zoneRoundTripsMs: Object.fromEntries(distant.map((zone) => [zone, random.magnitude(2, 150)])),
    leaderZones: names.slice(0, random.pick([0, 0, 1, 2])),
  };
}

export function longestRoundTripMs({ zoneRoundTripsMs }: ZoneLayout): number {
  return Math.max(0, ...Object.values(zoneRoundTripsMs));
}

export function zoneOf({ zones }: ZoneLayout, nodeId: NodeId): string | undefined {
  return zones.length === 0 ? undefined : zones[(Number(nodeId.slice(1)) - 1) % zones.length];
}

export function labelsOf(layout: ZoneLayout, nodeId: NodeId): Readonly<Record<string, string>> {
  const zone = zoneOf(layout, nodeId);
  return zone === undefined ? {} : { zone };
}

/** The delay in one direction. */
export function distanceMs(layout: ZoneLayout, from: NodeId, to: NodeId): number {
  const here = zoneOf(layout, from);
  const there = zoneOf(layout, to);
  if (here === undefined || there === undefined || here === there) return 0;
  return Math.max(layout.zoneRoundTripsMs[here] ?? 0, layout.zoneRoundTripsMs[there] ?? 0) / 2;
}
