/** The distance by which waits grow. It only chooses how long to wait, so safety never depends on it. */
import type { Transport } from '../../core/ports/transport.ts';
import { memberNodes, type PartitionMap } from './partition-map.ts';

export interface DistancePorts {
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly transport: Pick<Transport, 'roundTripMs'>;
}

/** The fixed part of every wait covers shorter round trips. */
const distantMsMin = 10;
/** A longer measurement comes from a stalled process. */
const distantMsMax = 1000;

/**
 * The round trip to the farthest connected member in whole ms, or 0 if all are near. Two other members can be about
 * twice as far from each other.
 */
export function farthestMs({ map, transport }: DistancePorts): number {
  const longestMs = Math.max(0, ...memberNodes(map).map(({ nodeId }) => transport.roundTripMs(nodeId) ?? 0));
  return longestMs < distantMsMin ? 0 : Math.min(distantMsMax, Math.round(longestMs));
}
