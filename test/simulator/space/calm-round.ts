import type { SpacePlan } from '../../tools/simulator/swarm-parameters.ts';
import type { Swarm } from '../../tools/simulator/swarm.ts';
import { plain } from '../kept-seeds.ts';

const KiB = 1024;

/** A run that consists of little but one calm round on small disks. */
export function calmRound(plan: Partial<SpacePlan>): Partial<Swarm> {
  return {
    ...plain,
    smallDisks: true,
    space: {
      values: 100,
      valueBytes: 8 * KiB,
      compressedShare: 1,
      reserveBytes: 256 * KiB,
      marginBytes: 96 * KiB,
      stopBytes: 64 * KiB,
      checkMs: 500,
      resizeEveryMs: 0,
      rounds: 1,
      events: [],
      shrinkChance: 0,
      ...plan,
    },
    nodes: 4,
    reserve: 0,
    partitions: 4,
    clients: 1,
    leased: false,
    seconds: 0,
    scrubEveryMs: 0,
    snapshotBytesPerSecondMax: 256 * KiB,
  };
}
