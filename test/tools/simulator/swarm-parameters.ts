/** The parameters of a `Swarm` that a fault can read: all but the names of the selected faults. */
import type { PlacementConfig } from '../../../src/config/config.ts';
import type { LastingKind } from './liveness/lasting-faults.ts';
import type { LoadName } from './neighbours/loads.ts';
import type { ShrunkenLimits } from './shrunken-limits.ts';
import type { DataShares } from './workload/requests.ts';
import type { DiskFaults } from './world/disk.ts';
import type { LinkQuality } from './world/network.ts';
import type { ZoneLayout } from './zones.ts';

export interface SwarmParameters extends Choices, ZoneLayout {
  readonly nodes: number;
  readonly replicationFactor: number;
  readonly partitions: number;
  /** `together` takes effect only while every node holds every partition. */
  readonly leaders: PlacementConfig['leaders'];
  /** Whether nodes are in zones, which are sometimes lost. */
  readonly zoned: boolean;
  readonly clients: number;
  /** The mean pause of a client between operations. */
  readonly thinkMs: number;
  readonly hotKeys: number;
  readonly coldKeys: number;
  readonly hotShare: number;
  /** The mean time for which clients keep to a subset of the hot keys and nodes. With 0 they always use all. */
  readonly spellMs: number;
  readonly operations: { readonly put: number; readonly get: number; readonly delete: number };
  readonly requestTimeoutMs: number;
  readonly quality: LinkQuality;
  readonly encoded: boolean;
  readonly disk: DiskFaults;
  /** Clocks run up to this much too fast or too slow. */
  readonly clockDrift: number;
  /** The mean time between faults. */
  readonly faultEveryMs: number;
  /** The size of the memtable and of a batch. It decides how many sequence records are kept and where batches split. */
  readonly logBytes: number;
  readonly appendBytesMax: number;
  /** The fewer entries a log keeps, the more often a follower needs a snapshot. */
  readonly logKeepEntries: number;
  readonly logBytesMax: number;
  readonly compactEntriesMin: number;
  readonly snapshotChunkBytes: number;
  readonly snapshotBytesPerSecondMax: number;
  readonly quiesceTicks: number;
  /** The mean time between direct changes of a group's membership, or 0 for none. */
  readonly memberChangeEveryMs: number;
  /** The number of nodes that are not initial members and may join later. */
  readonly reserve: number;
  /** The mean time between cluster changes, or 0 for none. With them, groups change membership only through moves. */
  readonly clusterChangeEveryMs: number;
  /** The mean time between changes of the replication factor, or 0 for none. Needs `clusterChangeEveryMs`. */
  readonly factorChangeEveryMs: number;
  /** The mean time between attempts to split a partition, or 0 for none. Only `splits` sets it. */
  readonly splitEveryMs: number;
  /** Whether partitions are split. */
  readonly splits: boolean;
  /** The number of clients that write to a splitting partition without pausing. */
  readonly heavyWriters: number;
  /** Whether they add ever more keys during the last split, instead of overwriting a few. */
  readonly imports: boolean;
  readonly cancelsSplits: boolean;
  /** Whether disks run low on space during splits. */
  readonly fillsSplitDisks: boolean;
  /** The mean time between attempts to wipe a node's disk, or 0 for none. */
  readonly emptyEveryMs: number;
  /** The time between scrubs of a partition, or 0 for none. */
  readonly scrubEveryMs: number;
  readonly scrubBytesPerSecondMax: number;
  readonly scrubPieceBytes: number;
  /** Whether one value of each partition is silently corrupted on one disk. */
  readonly rot: boolean;
  /** The mean time between disks running low on space, or 0 for none. */
  readonly lowDiskEveryMs: number;
  /** Whether there are clients that watch changes. They keep groups from quiescing. */
  readonly watched: boolean;
  /** Mostly too small for the workload's keys, so that headers are evicted and read from the database again. */
  readonly headerCacheBytes: number;
  /** Whether nodes have a value cache and a key index. Without the index, every range read scans the database. */
  readonly keyIndex: boolean;
  /** Whether gets wait for the disk, so that nodes prefetch keys. */
  readonly coldReads: boolean;
  /** Whether there are clients that hold leases and locks. */
  readonly leased: boolean;
  /** Whether a client takes backups while another writes a sequence. */
  readonly backedUp: boolean;
  /** Whether a client checks increments against full backups. */
  readonly archived: boolean;
  /** Whether there are clients that run transactions across partitions on lists, bank accounts and groups of keys. */
  readonly transactional: boolean;
  /** Whether a client's sessions expire during the faults. */
  readonly expiringSessions: boolean;
  /** Whether the run continues after the faults until a session has expired by itself. */
  readonly outlivesSession: boolean;
  /** The names of the protocols that run beside the clients above. See `protocols/`. */
  readonly protocols: readonly string[];
  readonly data: DataShares;
}

export interface Choices {
  /** The seed makes none of these choices by itself, and selects no protocol. Tests that pin a run set it. */
  readonly isBasic?: true;
  /** How long the random faults last. */
  readonly seconds: number;
  /** Whether nodes run the production transport, on simulated TCP connections. */
  readonly sockets: boolean;
  /** Whether work takes time, and requests pass the node's queue. */
  readonly timed: boolean;
  readonly limits: ShrunkenLimits;
  /** Faults that wait for a step. See `faults/aimed/`. */
  readonly aim: Aim | undefined;
  readonly load: LoadPlan | undefined;
  /** Before the faults, this load or the one that the seed draws runs beside a neighbour. It needs `timed`. */
  readonly neighbours: LoadName | 'any' | undefined;
  /** After the random faults, this one or the one that the seed draws lasts. It needs `sockets`. */
  readonly liveness: LastingKind | 'any' | undefined;
  /** Set with `liveness`. */
  readonly plan?: LivenessPlan;
  /** Whether the disks are so small that many copies do not fit. See `space/`. */
  readonly smallDisks: boolean;
  /** Set with `smallDisks`. */
  readonly space?: SpacePlan;
}

export interface Aim {
  /** The share of the kinds of step that are disturbed, and the mean time between two disturbances of one kind. */
  readonly kindsShare: number;
  readonly everyMs: number;
  /** The share of the responses to clients that are lost. */
  readonly lostShare: number;
}

export interface LivenessPlan {
  /** The fault that starts after the random ones, and stays. */
  readonly lasting: LastingKind;
  /** The steady writers overwrite this many keys in turn. */
  readonly keys: number;
  readonly valueBytes: number;
  /** The mean pause of a steady writer. */
  readonly pauseMs: number;
  readonly thinBytesPerSecond: number;
}

export interface LoadPlan {
  readonly name: LoadName;
  /** How the heavy clients differ. The neighbour has a client id, and shares their owner if they have only one. */
  readonly callers: (typeof callerKinds)[number];
  /** The size of the bursts during the faults, as a share of the whole load. */
  readonly burstScale: number;
}

export const callerKinds = ['owners', 'clients', 'connections'] as const;

export interface SpacePlan {
  /** The ballast is this many values in all. Each is larger than any record of the other clients. */
  readonly values: number;
  readonly valueBytes: number;
  /** The share of its size that a state takes on every disk. Below 1, the nodes have `storage.compression` on. */
  readonly compressedShare: number;
  readonly reserveBytes: number;
  readonly marginBytes: number;
  readonly stopBytes: number;
  readonly checkMs: number;
  /** The mean time between changes of a disk's size during the faults. */
  readonly resizeEveryMs: number;
  /** The number of calm rounds after the faults. Each takes the next of `events` that the cluster allows. */
  readonly rounds: number;
  readonly events: readonly EventKind[];
  /** The chance that a disk shrinks during a round's copies. */
  readonly shrinkChance: number;
}

/** What an operator does, or suffers, while the disks are small. */
export const eventKinds = ['loss', 'drain', 'join', 'wipe', 'factor', 'split'] as const;
export type EventKind = (typeof eventKinds)[number];
