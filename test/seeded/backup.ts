/** Stories for the seeded bugs in backups. Each returns the keys in the backup. x was acknowledged before y began. */
import { writeBetweenHolds, writePastDeposedLeader } from '../server/node/backup-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'cut-one-round',
    title: 'a backup has a write but not the one before it',
    run: writeBetweenHolds,
    without: 'xy',
    planted: 'y',
  },
  {
    bug: 'cut-unconfirmed',
    title: "a backup lacks the write of a deposed leader's successor",
    run: writePastDeposedLeader,
    without: 'xy',
    planted: 'y',
  },
];
