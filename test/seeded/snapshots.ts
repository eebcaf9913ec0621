/** Stories for the seeded bugs in reads of one instant. Each returns the values that a listing shows. */
import {
  deleteAfterSnapshot,
  expireAfterLostViews,
  joinRunningCut,
  moveDuringPage,
  snapshotBeforeFinish,
  snapshotOfLockedKey,
  splitAfterLostViews,
  touchWhileOpening,
  writeAfterLostViews,
} from '../server/node/snapshot-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'chunk-unchecked',
    title: 'a key moves to a partition that the page has read already',
    run: moveDuringPage,
    without: 'moving',
    planted: '',
  },
  {
    bug: 'log-check-ignores-expiry',
    title: 'a key expires and is removed after its snapshot has lost the view',
    run: expireAfterLostViews,
    without: 'snapshot_expired',
    planted: 'lasting',
  },
  {
    bug: 'view-misses-delete',
    title: 'a key is deleted after the snapshot was taken',
    run: deleteAfterSnapshot,
    without: 'old old old',
    planted: 'old old',
  },
  {
    bug: 'view-past-lock',
    title: 'a snapshot is taken between the decision and the finish of a transaction',
    run: () => snapshotBeforeFinish(100),
    without: 'new new',
    planted: 'old new',
  },
  {
    bug: 'view-by-clock',
    title: 'a view opens while the touch of a key is in flight and its old TTL has ended',
    run: touchWhileOpening,
    without: 'touched locked',
    planted: 'locked',
  },
  {
    bug: 'reopened-view-unchecked',
    title: 'a key is overwritten after its snapshot has lost the view',
    run: writeAfterLostViews,
    without: 'snapshot_expired',
    planted: 'old old new',
  },
  {
    bug: 'reopened-view-ignores-split',
    title: 'a partition is split after its snapshot has lost the view',
    run: splitAfterLostViews,
    without: 'snapshot_expired',
    planted: 'stays',
  },
  {
    bug: 'cut-view-without-shares',
    title: 'a snapshot is taken while a committed transaction stalls before its finish',
    run: () => snapshotBeforeFinish(1500),
    without: 'new new',
    planted: 'old new',
  },
  {
    bug: 'cut-view-expires-locked',
    title: 'the old TTL of a key ends while the transaction that renews it has locked it',
    run: snapshotOfLockedKey,
    without: { during: 'renewed', after: 'renewed' },
    planted: { during: '', after: 'renewed' },
  },
  {
    bug: 'cut-shared-with-latecomer',
    title: 'a client writes a key and then joins a cut that is still being confirmed',
    run: joinRunningCut,
    without: 'new',
    planted: 'old',
  },
];
