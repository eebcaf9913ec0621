/** The parameters that a seed selects for small disks. They replace some of those in `../draw-swarm.ts`. */
import { Random } from '../random.ts';
import { eventKinds, type SwarmParameters } from '../swarm-parameters.ts';

const KiB = 1024;

/** Few large values cost little CPU time. A partition is several times the margin, as with the default settings. */
export function drawSmallDisks(seed: number): Partial<SwarmParameters> {
  const random = new Random(seed, 'small disks');
  const partitions = random.whole(2, 6);
  const nodes = random.pick([3, 4, 4, 5, 5, 6]);
  const isCompressed = random.chance(0.3);
  return {
    space: {
      values: partitions * random.whole(20, 35) * (isCompressed ? 2 : 1),
      valueBytes: random.whole(8 * KiB, 12 * KiB),
      compressedShare: isCompressed ? random.between(0.2, 0.6) : 1,
      reserveBytes: random.whole(256 * KiB, 512 * KiB),
      marginBytes: random.whole(96 * KiB, 128 * KiB),
      stopBytes: 64 * KiB,
      checkMs: random.pick([100, 500, 500]),
      resizeEveryMs: random.magnitude(1000, 20_000),
      rounds: 2,
      events: random.shuffle(eventKinds),
      shrinkChance: 0.4,
    },
    nodes,
    replicationFactor: 3,
    reserve: random.whole(1, 2),
    partitions,
    clusterChangeEveryMs: random.magnitude(2000, 20_000),
    emptyEveryMs: random.chance(0.5) ? random.magnitude(5000, 30_000) : 0,
    memberChangeEveryMs: 0,
    // Memtables, logs and chunks are small beside the margin.
    logBytes: random.whole(2 * KiB, 6 * KiB),
    logBytesMax: Math.floor(random.magnitude(2 * KiB, 16 * KiB)),
    logKeepEntries: Math.floor(random.magnitude(1, 300)),
    compactEntriesMin: Math.floor(random.magnitude(1, 30)),
    snapshotChunkBytes: random.whole(4 * KiB, 12 * KiB),
    snapshotBytesPerSecondMax: Math.floor(random.magnitude(128 * KiB, 2048 * KiB)),
    appendBytesMax: Math.floor(random.magnitude(4096, 512 * KiB)),
    scrubEveryMs: random.chance(0.2) ? 30_000 : 0,
    scrubBytesPerSecondMax: 1024 * KiB,
    scrubPieceBytes: 64 * KiB,
    rot: false,
    // These clients read every key in tiny pages, or need frames that are smaller than the ballast's values.
    watched: false,
    backedUp: false,
    archived: false,
    heavyWriters: 0,
    outlivesSession: false,
  };
}

export function ballastBytes({ space }: Pick<SwarmParameters, 'space'>): number {
  return space === undefined ? 0 : space.values * space.valueBytes;
}

/** Draws the free space above the reserve for one disk: from a part of a mean partition to several of them. */
export function drawSpareBytes(random: Random, { space, partitions }: SwarmParameters): number {
  if (space === undefined) return Infinity;
  const partitionBytes = (ballastBytes({ space }) * space.compressedShare) / partitions;
  return Math.floor(space.marginBytes / 2 + partitionBytes * random.magnitude(0.2, 4));
}
