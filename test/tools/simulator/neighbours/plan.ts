/** The parameters that a seed selects for a heavy load. They replace some of those in `../draw-swarm.ts`. */
import { defaults } from '../../../../src/config/config.ts';
import { Random } from '../random.ts';
import { callerKinds } from '../swarm-parameters.ts';
import type { Swarm } from '../swarm.ts';
import { reliableLink } from '../world/network.ts';
import { loadNames, storedBytes, type LoadName } from './loads.ts';

/** These clients read every key in tiny pages, or need frames that are smaller than the load's values. */
const withoutSlowReaders = { watched: false, backedUp: false, archived: false, heavyWriters: 0 } as const;

/** A load that comes in bursts during the faults. */
export function drawLoad(seed: number): Partial<Swarm> {
  const random = new Random(seed, 'load');
  return {
    load: { name: random.pick(loadNames), callers: random.pick(callerKinds), burstScale: drawBurstScale(random) },
    ...withoutSlowReaders,
    snapshotChunkBytes: 4096,
    snapshotBytesPerSecondMax: 1024 * 1024,
    appendBytesMax: Math.floor(random.magnitude(4096, 512 * 1024)),
    scrubBytesPerSecondMax: 1024 * 1024,
    scrubPieceBytes: 8192,
  };
}

/** The whole load on healthy nodes with default settings, where its effect on a neighbour has a bound. */
export function drawNeighbours(seed: number, load: LoadName | 'any'): Partial<Swarm> {
  const random = new Random(seed, 'scenario');
  const drawn = random.pick(loadNames);
  const partitions = random.pick([1, 3, 12]);
  const delayMs = random.pick([0.3, 0.3, 5, 40]) / 2;
  return {
    load: {
      name: load === 'any' ? drawn : load,
      callers: random.pick(callerKinds),
      burstScale: drawBurstScale(random),
    },
    ...withoutSlowReaders,
    timed: true,
    limits: {},
    seconds: 5,
    nodes: 3,
    replicationFactor: 3,
    partitions,
    leaders: 'spread',
    zoned: false,
    clockDrift: 0,
    quality: { delayMsMin: delayMs, delayMsMax: delayMs, ...reliableLink },
    encoded: false,
    disk: { fsyncMsMin: 0.5, fsyncMsMax: 0.5, ...healthy, inFlightSurvives: random.next() },
    coldReads: false,
    rot: false,
    scrubBytesPerSecondMax: defaults.scrub.bytesPerSecondMax,
    scrubPieceBytes: defaults.scrub.pieceBytes,
    outlivesSession: false,
    snapshotChunkBytes: defaults.snapshots.chunkBytes,
    snapshotBytesPerSecondMax: defaults.placement.moveBytesPerSecondMax,
  };
}

/** The data that the load stores. */
export function loadBytes({ load, neighbours }: Swarm): number {
  return load === undefined ? 0 : storedBytes(load.name) * (neighbours === undefined ? load.burstScale : 1);
}

const healthy = { slowChance: 0, slowMs: 0, stallChance: 0, stallMs: 0, failChance: 0 };

/** Enough to reach the simulator's small limits, in little CPU time. */
function drawBurstScale(random: Random): number {
  return random.magnitude(1 / 64, 1 / 16);
}
