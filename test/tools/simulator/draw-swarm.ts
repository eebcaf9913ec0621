/** Draws the `Swarm` of a seed. */
import { bucketBytes } from '../../../src/storage/state/header-cache.ts';
import { drawChoices } from './choices.ts';
import { faultKinds, type FaultKind } from './faults/faults.ts';
import { drawProtocols } from './protocols/protocols.ts';
import type { Swarm } from './swarm.ts';
import type { DataShares } from './workload/requests.ts';
import type { DiskFaults } from './world/disk.ts';
import { reliableLink, type LinkQuality } from './world/network.ts';
import { Random } from './random.ts';
import { drawZones, longestRoundTripMs, noZones } from './zones.ts';

/** With the simulator's small limits, one request can take this many round trips. */
const tripsPerRequestMax = 20;

export function drawSwarm(seed: number, given: Partial<Swarm> = {}): Swarm {
  const overrides = drawChoices(seed, given);
  const random = new Random(seed, 'swarm');
  const nodes = random.pick([3, 3, 3, 5, 5, 5, 7]);
  const lossy = random.chance(0.6);
  const disorderly = random.chance(0.6);
  const quality: LinkQuality = {
    delayMsMin: 0.1,
    delayMsMax: random.magnitude(0.5, 10),
    stragglerChance: disorderly ? random.magnitude(0.001, 0.1) : 0,
    stragglerMs: random.magnitude(10, 2000),
    lossChance: lossy ? random.magnitude(0.001, 0.1) : 0,
    duplicateChance: disorderly ? random.magnitude(0.001, 0.3) : 0,
  };
  const disk: DiskFaults = {
    fsyncMsMin: 0.2,
    fsyncMsMax: random.magnitude(0.5, 8),
    slowChance: random.chance(0.3) ? random.magnitude(0.001, 0.05) : 0,
    slowMs: random.magnitude(10, 200),
    stallChance: 0,
    stallMs: random.magnitude(500, 3000),
    failChance: 0,
    inFlightSurvives: random.next(),
  };
  const elastic = random.chance(0.3);
  const splits = overrides.splits ?? random.stream('partition splits').chance(0.25);
  // Only an elastic cluster rebuilds the replicas of a lost zone.
  const zoned = overrides.zoned ?? random.stream('zoned').chance(elastic ? 0.5 : 0.15);
  const swarm: Swarm = {
    nodes,
    replicationFactor: nodes >= 5 ? random.pick(nodes >= 7 ? [3, 5, 7] : [3, 5]) : 3,
    partitions: random.pick([1, 2, 3, 4, 4, 4, 8, 16, random.whole(1, 64)]),
    leaders: new Random(seed, 'layout').chance(0.3) ? 'together' : 'spread',
    clients: 10,
    thinkMs: random.magnitude(400, 650),
    hotKeys: random.whole(4, 20),
    coldKeys: random.whole(20, 200),
    hotShare: random.between(0.7, 1),
    spellMs: random.chance(0.7) ? random.magnitude(300, 5000) : 0,
    operations: { put: random.between(1, 4), get: random.between(1, 4), delete: random.between(0, 1) },
    // A step that is held for several election timeouts must still be within its deadline.
    requestTimeoutMs: random.magnitude(overrides.aim === undefined ? 500 : 2500, 5000),
    quality,
    encoded: random.chance(0.25),
    disk,
    clockDrift: random.chance(0.5) ? random.magnitude(0.001, 0.1) : 0,
    faults: drawFaults(random),
    faultEveryMs: random.magnitude(700, 5000),
    logBytes: Math.floor(random.magnitude(2 * 1024, 256 * 1024)),
    appendBytesMax: Math.floor(random.magnitude(64, 512 * 1024)),
    logKeepEntries: Math.floor(random.magnitude(1, 300)),
    logBytesMax: Math.floor(random.magnitude(256, 64 * 1024)),
    compactEntriesMin: Math.floor(random.magnitude(1, 30)),
    snapshotChunkBytes: Math.floor(random.magnitude(64, 4096)),
    snapshotBytesPerSecondMax: Math.floor(random.magnitude(1024, 1024 * 1024)),
    quiesceTicks: random.pick([0, 1, 3, 5, 20]),
    memberChangeEveryMs: random.chance(0.8) ? random.magnitude(200, 5000) : 0,
    reserve: 0,
    clusterChangeEveryMs: 0,
    emptyEveryMs: 0,
    data: drawData(random),
    ...noScrub,
    ...(elastic ? drawElastic(random) : {}),
    ...drawScrub(random, elastic),
    lowDiskEveryMs: random.chance(0.2) ? random.magnitude(2000, 20_000) : 0,
    watched: random.chance(0.4),
    // A bucket holds 16 keys and has one byte of overhead.
    headerCacheBytes: random.pick([1, 1, 2, 3, 72]) * (bucketBytes + 1),
    factorChangeEveryMs: elastic && random.chance(0.3) ? random.magnitude(2000, 20_000) : 0,
    coldReads: random.stream('cold disk').chance(0.25),
    leased: random.chance(0.3),
    backedUp: random.chance(0.3),
    archived: random.stream('increments').chance(0.25),
    transactional: random.chance(1 / 3),
    expiringSessions: random.chance(0.3),
    outlivesSession: random.chance(0.25),
    keyIndex: random.chance(0.7),
    splits,
    splitEveryMs: 0,
    ...(splits && drawSplits(new Random(seed, 'splits'))),
    cancelsSplits: splits && random.stream('cancelled splits').chance(0.5),
    fillsSplitDisks: splits && random.stream('disks in splits').chance(0.4),
    heavyWriters: 0,
    imports: false,
    ...(splits && overrides.heavyWriters !== 0 && drawHeavyWriters(new Random(seed, 'heavy writers'))),
    protocols: [],
    zoned,
    ...(zoned ? drawZones(new Random(seed, 'zones')) : noZones),
    ...overrides,
  };
  const consistent: Swarm = {
    ...swarm,
    // TCP neither loses nor reorders bytes.
    ...(swarm.sockets && { quality: { ...swarm.quality, ...reliableLink } }),
    requestTimeoutMs:
      overrides.requestTimeoutMs ?? swarm.requestTimeoutMs + tripsPerRequestMax * longestRoundTripMs(swarm),
    // Always with one partition: only a node that leads all partitions could finish a backup cut while isolated.
    backedUp: overrides.backedUp ?? (swarm.backedUp || swarm.partitions === 1),
    // A single copy has no other to be compared with.
    rot: swarm.rot && swarm.replicationFactor > 1,
    // A rotten value changes without a log entry.
    archived: swarm.archived && !swarm.rot,
    // A session takes minutes to expire, which only a small and otherwise idle cluster simulates quickly.
    outlivesSession:
      overrides.outlivesSession ??
      (swarm.outlivesSession && swarm.partitions <= 4 && !swarm.watched && swarm.scrubEveryMs === 0),
    // Watchers list rotten values too, which are left for scrubbing to find. A listing from the key index would find
    // them first, and stop the node.
    keyIndex: swarm.rot ? !swarm.watched : swarm.keyIndex,
    faults: toleratesCorruption(swarm) ? swarm.faults : swarm.faults.filter((kind) => kind !== 'damage'),
    factorChangeEveryMs: swarm.clusterChangeEveryMs === 0 ? 0 : swarm.factorChangeEveryMs,
  };
  return { ...consistent, protocols: overrides.protocols ?? drawProtocols(seed, consistent) };
}

/**
 * Whether the `damage` fault is safe, even if `--faults` requests it. With replica moves, wipes or corrupt values, a
 * group could be left without a healthy majority.
 */
function toleratesCorruption({ clusterChangeEveryMs, emptyEveryMs, rot }: Swarm): boolean {
  return clusterChangeEveryMs === 0 && emptyEveryMs === 0 && !rot;
}

/** A cluster that grows, shrinks and may lose disks. Few partitions and fast transfers let its moves finish. */
function drawElastic(
  random: Random,
): Pick<
  Swarm,
  | 'partitions'
  | 'reserve'
  | 'clusterChangeEveryMs'
  | 'memberChangeEveryMs'
  | 'snapshotBytesPerSecondMax'
  | 'faults'
  | 'emptyEveryMs'
> {
  return {
    partitions: random.whole(1, 8),
    reserve: random.whole(0, 3),
    clusterChangeEveryMs: random.magnitude(1000, 20_000),
    memberChangeEveryMs: 0,
    snapshotBytesPerSecondMax: Math.floor(random.magnitude(64 * 1024, 1024 * 1024)),
    faults: drawFaults(random),
    emptyEveryMs: random.chance(0.7) ? random.magnitude(3000, 30_000) : 0,
  };
}

/** Few partitions, so that each split moves keys that are in use. */
function drawSplits(random: Random): Partial<Swarm> {
  return { splitEveryMs: random.magnitude(1000, 8000), partitions: random.pick([1, 1, 2, 3, 4]) };
}

/** Watchers and the slowest transfers could not keep up with these writers, whether or not a partition is split. */
function drawHeavyWriters(random: Random): Partial<Swarm> {
  if (!random.chance(0.25)) return {};
  return {
    heavyWriters: Math.floor(random.magnitude(8, 64)),
    imports: random.chance(0.4),
    watched: false,
    snapshotChunkBytes: 4096,
    snapshotBytesPerSecondMax: 1024 * 1024,
  };
}

const noScrub = { scrubEveryMs: 0, scrubBytesPerSecondMax: 1, scrubPieceBytes: 1, rot: false } as const;

/** Drawn after the parameters that it overrides, so that it does not change them for seeds without scrubbing. */
function drawScrub(random: Random, elastic: boolean): Partial<Swarm> {
  if (!random.chance(0.3)) return {};
  const scrub = {
    scrubEveryMs: random.magnitude(2000, 30_000),
    scrubBytesPerSecondMax: Math.floor(random.magnitude(4 * 1024, 1024 * 1024)),
    scrubPieceBytes: Math.floor(random.magnitude(64, 8192)),
  };
  return elastic || random.chance(0.5) ? scrub : { ...scrub, ...drawRot(random) };
}

/**
 * An undetected corrupt state must not spread, so no replica needs a snapshot and the membership is fixed. No disk is
 * lost either, because there might then be no healthy majority.
 */
function drawRot(random: Random): Partial<Swarm> {
  return {
    rot: true,
    partitions: random.whole(1, 6),
    memberChangeEveryMs: 0,
    logKeepEntries: 1e6,
    logBytesMax: 1e9,
    compactEntriesMin: 1e6,
    faults: drawFaults(random),
  };
}

/** Each feature is off in some runs, so that the plain operations are also tested alone. */
function drawData(random: Random): DataShares {
  const share = (most: number): number => (random.chance(0.7) ? random.between(0, most) : 0);
  return {
    conditional: share(0.5),
    timed: share(0.4),
    named: share(0.5),
    batched: share(0.15),
    transacted: share(0.25),
    scanEveryMs: random.chance(0.7) ? random.magnitude(500, 10_000) : 0,
  };
}

/** At least four kinds, and at most three quarters of them. */
function drawFaults(random: Random): readonly FaultKind[] {
  const count = random.whole(4, Math.ceil(faultKinds.length * 0.75));
  const drawn = new Set(random.shuffle(faultKinds).slice(0, count));
  return faultKinds.filter((kind) => drawn.has(kind));
}
