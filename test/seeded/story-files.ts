/** The files of stories, in groups that can run on different workers, and in different runs of CI. */
export const storyFiles = {
  consensus: [
    () => import('./consensus.ts'),
    () => import('./data.ts'),
    () => import('./cluster.ts'),
    () => import('./operator.ts'),
    () => import('./access.ts'),
    () => import('./liveness.ts'),
    () => import('./space.ts'),
    () => import('./upgrades.ts'),
  ],
  keys: [
    () => import('./locks.ts'),
    () => import('./prefix-deletes.ts'),
    () => import('./renewals.ts'),
    () => import('./watch.ts'),
    () => import('./diagnosis.ts'),
    () => import('./leases.ts'),
    () => import('./listings.ts'),
    () => import('./reads.ts'),
    () => import('./scheduler.ts'),
  ],
  transactions: [
    () => import('./transactions.ts'),
    () => import('./ranges.ts'),
    () => import('./snapshots.ts'),
    () => import('./splits.ts'),
    () => import('./backup.ts'),
    () => import('./restore.ts'),
  ],
};
