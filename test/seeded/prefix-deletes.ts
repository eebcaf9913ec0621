/** Stories for the seeded bugs in prefix deletes. */
import { deleteAtNewLeader, deletePastDeposedLeader, deleteWithDelayedStep } from '../server/node/deposed-world.ts';
import { deleteWithDelayedPage, deleteWithHeldPage, holds } from '../server/node/held-world.ts';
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
  {
    bug: 'page-outlives-term',
    title: 'a page waits in the write queue while its leader is deposed and elected again',
    run: async () => (await deleteWithHeldPage(holds['the write queue'])).keys,
    without: 20,
    planted: 0,
  },
  {
    bug: 'page-deletes-any-version',
    title: 'a forwarded page arrives after the retry of its prefix delete and new puts',
    run: async () => (await deleteWithDelayedPage()).keys,
    without: 20,
    planted: 0,
  },
];
