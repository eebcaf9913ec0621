/** The parts of one simulation, as protocols and checks see them. `build-world.ts` builds them. */
import type { RangeClients } from '../history/range-clients.ts';
import type { TransactionClients } from '../history/transaction-clients.ts';
import type { TransactionChecker } from './checkers/transaction-checker.ts';
import type { Happened } from './counters.ts';
import type { FaultInjector } from './faults/fault-injector.ts';
import type { Swarm } from './swarm.ts';
import type { Violation } from './violation.ts';
import type { BackupClients } from './workload/backups.ts';
import type { BatonClients } from './workload/baton.ts';
import type { GroupClient } from './workload/groups.ts';
import type { IncrementClient } from './workload/increments.ts';
import type { LeaseClients } from './workload/leases.ts';
import type { LockClients } from './workload/locks.ts';
import type { MetadataClients } from './workload/metadata.ts';
import type { SessionClient } from './workload/sessions.ts';
import type { Watchers } from './workload/watchers.ts';
import type { Workload } from './workload/workload.ts';
import type { SimNode } from './world/sim-node.ts';
import type { World, StorageObserver } from './world/world.ts';

export interface Simulation {
  readonly world: World;
  readonly swarm: Swarm;
  /** The initial members, followed by the reserve. */
  readonly nodes: readonly SimNode[];
  readonly injector: FaultInjector;
  readonly workload: Workload;
  readonly watchers: Watchers;
  readonly leases: LeaseClients;
  readonly backups: BackupClients;
  readonly increments: IncrementClient;
  readonly transactions: TransactionChecker;
  readonly locks: LockClients;
  readonly transactionClients: TransactionClients;
  readonly rangeClients: RangeClients;
  readonly groups: GroupClient;
  readonly baton: BatonClients;
  readonly metadata: MetadataClients;
  readonly sessions: SessionClient;
  readonly protocols: readonly ProtocolHooks[];
  readonly neighbours: NeighbourFigures;
  /** The first violation, which ends the run. */
  readonly violation: () => Violation | undefined;
  readonly hasFailed: () => boolean;
  /** Advances virtual time by `ms`, or to the first violation. */
  readonly run: (ms: number) => Promise<void>;
}

/** A hook reports a broken guarantee by throwing a `Violation`, or by passing it to `world.violated`. */
export interface ProtocolHooks extends StorageObserver {
  /** Runs in the new cluster before any fault or prologue. It advances time as it needs. */
  prepare?(): Promise<void>;
  /** Runs in the new, empty cluster, under the seed's faults, before any client starts. It advances time as it needs. */
  prologue?(): Promise<void>;
  /** Called when the clients start. The faults then last for `swarm.seconds`. */
  start?(): void;
  /** Called when the faults end. The protocol's clients begin no further call. */
  stop?(): void;
  /** Called once the cluster has recovered and settled. It advances time as it needs. */
  check?(): Promise<void> | void;
  /** Like `check`, but after the checks of all other clients, so it may change their keys or stop nodes. */
  epilogue?(): Promise<void> | void;
  /** Added to the report. */
  counters?(): Partial<Happened>;
}

export interface NeighbourFigures {
  /** How long the load lasted, and how many of its calls and those of the medium callers succeeded and failed. */
  loadMs: number;
  succeeded: number;
  failed: number;
  /** The neighbour's slowest call. */
  slowestMs: number;
}
