/** Runs of the simulator that once found a bug. The overrides switch off what seeds have come to select since. */
import type { Swarm } from '../tools/simulator/swarm.ts';

interface KeptSeed {
  readonly title: string;
  readonly seed: number;
  readonly swarm: Partial<Swarm>;
}

/** Switches off the choices that are newer than every kept seed. */
export const basic = { isBasic: true } as const;

export const plain = {
  ...basic,
  leaders: 'spread',
  backedUp: false,
  archived: false,
  zoned: false,
  transactional: false,
  expiringSessions: false,
  outlivesSession: false,
  coldReads: false,
  splits: false,
} as const;

/** A run that consists of little but the load beside a neighbour. */
export const besideNeighbour = {
  ...plain,
  seconds: 0,
  leased: false,
  clusterChangeEveryMs: 0,
  scrubEveryMs: 0,
} as const;

export const plainSplits = {
  ...basic,
  splits: true,
  archived: false,
  zoned: false,
  heavyWriters: 0,
  cancelsSplits: false,
  fillsSplitDisks: false,
} as const;

export const keptSeeds: readonly KeptSeed[] = [
  { title: 'a quorum that needs snapshots is given time for their transfers', seed: 2000513, swarm: plain },
  { title: 'a snapshot transfer ends just before the time for recovery does', seed: 2000729, swarm: plain },
  { title: "moved keys expire after a late vote for the child's leader", seed: 2900252, swarm: plainSplits },
  {
    title: 'a split outruns writers that saturate the disk',
    seed: 5,
    swarm: { ...basic, zoned: false, archived: false, splits: true, seconds: 3 },
  },
  {
    title: 'the last read of a counter waits for an increment in flight',
    seed: 9164,
    swarm: { ...basic, zoned: false, archived: false, splits: true },
  },
  {
    title: 'a session is used just before a split, and retries after it',
    seed: 159,
    swarm: { ...basic, zoned: false, archived: true, splits: true, seconds: 10 },
  },
  {
    title: 'a zone gives up the majority that it got while another was lost',
    seed: 299,
    swarm: { ...basic, zoned: true },
  },
  {
    title: 'a split waits for a move that the writes outrun',
    seed: 2,
    swarm: { ...basic, transactional: true, splits: true, partitions: 1, heavyWriters: 0, seconds: 35 },
  },
  {
    title: 'a leader whose messages are slow costs its successor that delay in log time',
    seed: 99149456,
    swarm: { splits: true, liveness: 'any', neighbours: 'any' },
  },
];
