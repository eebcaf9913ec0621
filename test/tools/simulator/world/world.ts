/** The state that all parts of one simulation share. */
import type { Clock } from '../../../../src/base/clock.ts';
import type { Config } from '../../../../src/config/config.ts';
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { MachineState, StateWrite } from '../../../../src/core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { PrefetchOptions } from '../../../../src/storage/state/prefetcher.ts';
import type { DigestChecker } from '../checkers/digest-checker.ts';
import type { MomentChecker } from '../checkers/moment-checker.ts';
import type { SplitChecker } from '../checkers/split-checker.ts';
import type { Holds } from './holds.ts';
import type { Network } from './network.ts';
import type { RaftChecker } from '../checkers/raft-checker.ts';
import type { SimScheduler } from './scheduler.ts';
import type { SocketNetwork } from './sockets/socket-network.ts';
import type { StepFaults } from './steps.ts';
import type { SimTrace } from '../trace.ts';
import type { WatchChecker } from '../checkers/watch-checker.ts';

/** Sees what the nodes pass to their storage, and may throw a `Violation`. */
export interface StorageObserver {
  /** Called for each replica that applies the entry, and again after a restart. The first calls are in log order. */
  applied?(partition: PartitionId, state: MachineState, writes: readonly StateWrite[]): void;
  /** Like `applied`, but only for the open data partitions, and without the rows that a split copies or prunes. */
  appliedToKeys?(partition: PartitionId, state: MachineState, writes: readonly StateWrite[]): void;
  /** Some replica drops its log up to this index. */
  compacted?(partition: PartitionId, through: number): void;
}

export interface World {
  readonly seed: number;
  readonly config: Omit<Config, 'nodeId'>;
  /** The partitions as they are now, each with its initial replicas. */
  readonly map: PartitionMap;
  /** Only in a world whose partitions are split. */
  readonly splits?: SplitChecker;
  /** Corrupt disks and direct membership changes are safe only while no replica moves. */
  readonly keepsBootstrapPlacement?: boolean;
  readonly scheduler: SimScheduler;
  readonly network: Network;
  /** If it is set, nodes run the production transport on it, instead of attaching to `network`. */
  readonly sockets?: SocketNetwork;
  readonly raftChecker: RaftChecker;
  readonly trace: SimTrace;
  /** A key of this partition. */
  readonly keyIn: (partition: PartitionId) => string;
  /** Called when a node begins to install a snapshot or to destroy a replica. */
  readonly installing: (nodeId: NodeId) => void;
  readonly digests: DigestChecker;
  readonly watches: WatchChecker;
  readonly observers?: readonly StorageObserver[];
  readonly moments?: readonly Pick<MomentChecker, 'applied'>[];
  /** Draws how long the database scan of a range read takes. The default is no time. */
  readonly rangeReadMs?: () => number;
  /** Without it, nodes never prefetch. `heldMs` is how long a fault still holds the node's reads. */
  readonly prefetch?: (clock: Clock, heldMs: () => number) => PrefetchOptions;
  /** Whether work takes time, and requests pass the node's queue. See `machine/`. */
  readonly isTimed?: boolean;
  readonly holds?: Holds;
  readonly stepFaults?: StepFaults;
  /** Reports a violation. The first one ends the run. */
  readonly violated: (violation: unknown) => void;
  /** Nodes announce their addresses, as `ID:1`, on each connection. */
  readonly announces?: boolean;
}

export type SimConfig = World['config'] & { readonly bootstrap: NonNullable<Config['bootstrap']> };
