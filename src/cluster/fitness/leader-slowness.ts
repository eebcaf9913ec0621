/**
 * Finds the peers that respond much more slowly than another peer does, by the round trips that the transport measures
 * anyway. The operator chose the distance to another zone, so only the time beyond the shortest round trip ever seen to
 * that zone counts. If all peers are equally distant, or this node is the slow one, none stands out.
 */
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { PartitionMap } from '../map/partition-map.ts';

export interface SlownessPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'node'>;
  readonly transport: Pick<Transport, 'roundTripMs'>;
}

/** A slow peer's delay exceeds the fastest peer's by this much, and is at least twice as long. */
const slowerByMsMin = 200;
/** The first round trip of a connection is its handshake, which a node that is starting may delay. */
const consecutiveChecksMin = 5;

export class SlowPeers {
  readonly #ports: SlownessPorts;
  /** The shortest round trip so far, by pair of zones. */
  readonly #distancesMs = new Map<string, number>();
  #consecutiveChecks: ReadonlyMap<NodeId, number> = new Map();

  constructor(ports: SlownessPorts) {
    this.#ports = ports;
  }

  /** Call about once per second. Returns the peers that have been slow for several calls. */
  check(peers: readonly NodeId[]): NodeId[] {
    const delays = peers.flatMap((peer) => {
      const roundTripMs = this.#ports.transport.roundTripMs(peer);
      return roundTripMs === undefined ? [] : { peer, ms: roundTripMs - this.#distanceMs(peer, roundTripMs) };
    });
    const leastMs = Math.min(...delays.map(({ ms }) => ms));
    const slow = delays.filter(({ ms }) => ms >= leastMs + Math.max(slowerByMsMin, leastMs));
    this.#consecutiveChecks = new Map(slow.map(({ peer }) => [peer, (this.#consecutiveChecks.get(peer) ?? 0) + 1]));
    return [...this.#consecutiveChecks].flatMap(([peer, checks]) => (checks >= consecutiveChecksMin ? peer : []));
  }

  #distanceMs(peer: NodeId, roundTripMs: number): number {
    const { map, nodeId } = this.#ports;
    const ownZone = map.node(nodeId)?.labels['zone'];
    const zone = map.node(peer)?.labels['zone'];
    if (zone === ownZone) return 0;
    const pair = `${ownZone} ${zone}`;
    const distanceMs = Math.min(roundTripMs, this.#distancesMs.get(pair) ?? Infinity);
    this.#distancesMs.set(pair, distanceMs);
    return distanceMs;
  }
}
