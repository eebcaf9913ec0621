/** Stories for the seeded bugs in prefix deletes. */
import { deleteAtNewLeader, deletePastDeposedLeader, deleteWithDelayedStep } from '../server/node/deposed-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'empty-listing-unconfirmed',
    title: 'a deposed leader has no key of the prefix',
    run: () => deletePastDeposedLeader([]),
    without: ['deleted', ''],
    planted: ['deleted', 'new'],
  },
  {
    bug: 'listing-of-another-term',
    title: 'a deposed leader lists some keys of the prefix, and then forwards their delete',
    run: () => deletePastDeposedLeader(['p/old']),
    without: ['deleted', ''],
    planted: ['deleted', 'new'],
  },
  {
    bug: 'tentative-before-noop',
    title: 'a prefix delete reaches a leader as it wins its election',
    run: deleteAtNewLeader,
    without: ['deleted', ''],
    planted: ['deleted', 'new'],
  },
  {
    bug: 'prefix-delete-unfenced',
    title: 'a step arrives after the retry of its prefix delete and a new put',
    run: deleteWithDelayedStep,
    without: ['incomplete', 'deleted', 'new'],
    planted: ['incomplete', 'deleted', ''],
  },
];
