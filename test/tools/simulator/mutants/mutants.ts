/** Bugs that real stores have shipped. Each is applied to the simulated nodes to show that the simulator finds it. */
import { accessMutants } from './access.ts';
import { backupMutants } from './backup.ts';
import { clusterMutants } from './cluster.ts';
import { diagnosisMutants } from './diagnosis.ts';
import { leaseMutants } from './leases.ts';
import { listingMutants } from './listings.ts';
import { livenessMutants } from './liveness.ts';
import { lockMutants } from './locks.ts';
import { operatorMutants } from './operator.ts';
import { prefixDeleteMutants } from './prefix-deletes.ts';
import { raftMutants } from './raft.ts';
import { rangeMutants } from './ranges.ts';
import { readMutants } from './reads.ts';
import { renewalMutants } from './renewals.ts';
import { replicaMutants } from './replica.ts';
import { restoreMutants } from './restore.ts';
import { schedulerMutants } from './scheduler.ts';
import { snapshotMutants } from './snapshots.ts';
import { spaceMutants } from './space.ts';
import { splitMutants } from './splits.ts';
import { storageMutants } from './storage.ts';
import { transactionMutants } from './transactions.ts';
import { upgradeMutants } from './upgrades.ts';
import { watchMutants } from './watch.ts';

export const mutants = {
  ...raftMutants,
  ...storageMutants,
  ...restoreMutants,
  ...replicaMutants,
  ...clusterMutants,
  ...watchMutants,
  ...backupMutants,
  ...diagnosisMutants,
  ...renewalMutants,
  ...leaseMutants,
  ...listingMutants,
  ...lockMutants,
  ...operatorMutants,
  ...prefixDeleteMutants,
  ...transactionMutants,
  ...rangeMutants,
  ...readMutants,
  ...snapshotMutants,
  ...accessMutants,
  ...splitMutants,
  ...livenessMutants,
  ...spaceMutants,
  ...schedulerMutants,
  ...upgradeMutants,
};

export type SeededBug = keyof typeof mutants;

export const seededBugs = Object.keys(mutants) as readonly SeededBug[];

/** The bugs that random runs of the simulator are expected to catch. */
export const simulatedBugs = seededBugs.filter((bug) => !('storyOnly' in mutants[bug]));
