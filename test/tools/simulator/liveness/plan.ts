/** The parameters that a seed selects for a lasting fault. They replace some of those in `../draw-swarm.ts`. */
import { faultKinds } from '../faults/faults.ts';
import { Random } from '../random.ts';
import type { Swarm } from '../swarm.ts';
import { reliableLink } from '../world/network.ts';
import { lastingKinds, type LastingKind } from './lasting-faults.ts';

/** A corrupt disk takes a node out for good, which would leave no node to spare for the lasting fault. */
const randomFaults = faultKinds.filter((kind) => kind !== 'damage');

export function drawLiveness(seed: number, lasting: LastingKind | 'any'): Partial<Swarm> {
  const random = new Random(seed, 'liveness');
  const drawn = random.pick(lastingKinds);
  const nodes = random.pick([3, 3, 4, 5, 5]);
  return {
    plan: {
      lasting: lasting === 'any' ? drawn : lasting,
      keys: random.whole(50, 300),
      valueBytes: random.whole(300, 1000),
      pauseMs: random.magnitude(50, 300),
      thinBytesPerSecond: Math.floor(random.magnitude(8000, 64_000)),
    },
    seconds: 20,
    faults: random.shuffle(randomFaults).slice(0, random.whole(4, 10)),
    faultEveryMs: random.magnitude(700, 2500),
    nodes,
    replicationFactor: nodes === 5 ? random.pick([3, 3, 5]) : 3,
    reserve: random.whole(0, 2),
    partitions: random.whole(1, 5),
    clusterChangeEveryMs: random.magnitude(3000, 30_000),
    emptyEveryMs: random.chance(0.3) ? random.magnitude(10_000, 30_000) : 0,
    memberChangeEveryMs: 0,
    factorChangeEveryMs: 0,
    sockets: true,
    quality: { delayMsMin: 0.1, delayMsMax: random.magnitude(0.5, 10), ...reliableLink },
    snapshotChunkBytes: 4096,
    snapshotBytesPerSecondMax: Math.floor(random.magnitude(32 * 1024, 512 * 1024)),
    // A smaller append holds less than one of the steady writes.
    appendBytesMax: Math.floor(random.magnitude(4096, 512 * 1024)),
    scrubEveryMs: random.magnitude(10_000, 30_000),
    scrubBytesPerSecondMax: Math.floor(random.magnitude(8 * 1024, 256 * 1024)),
    scrubPieceBytes: 4096,
    rot: false,
    // These clients read every key in tiny pages, or need a split to themselves.
    watched: false,
    backedUp: false,
    archived: false,
    heavyWriters: 0,
    fillsSplitDisks: false,
    outlivesSession: false,
  };
}
