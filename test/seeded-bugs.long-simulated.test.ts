/** Runs each story in `seeded/` twice: on the real code, and with the patch of its bug applied. */
import { expect, test } from 'vitest';
import { importWithBug, outcomeOf } from './seeded/story.ts';

const storyFiles = [
  () => import('./seeded/consensus.ts'),
  () => import('./seeded/data.ts'),
  () => import('./seeded/restore.ts'),
  () => import('./seeded/locks.ts'),
  () => import('./seeded/prefix-deletes.ts'),
  () => import('./seeded/renewals.ts'),
  () => import('./seeded/cluster.ts'),
  () => import('./seeded/watch.ts'),
  () => import('./seeded/backup.ts'),
  () => import('./seeded/diagnosis.ts'),
  () => import('./seeded/leases.ts'),
  () => import('./seeded/listings.ts'),
  () => import('./seeded/operator.ts'),
  () => import('./seeded/transactions.ts'),
  () => import('./seeded/ranges.ts'),
  () => import('./seeded/reads.ts'),
  () => import('./seeded/access.ts'),
  () => import('./seeded/splits.ts'),
  () => import('./seeded/liveness.ts'),
  () => import('./seeded/space.ts'),
  () => import('./seeded/scheduler.ts'),
  () => import('./seeded/upgrades.ts'),
];

for (const load of storyFiles) {
  for (const [index, { bug, title, run, without, planted }] of (await load()).stories.entries()) {
    test(`${bug}: ${title}`, async () => {
      expect(await run()).toEqual(without);
      const { stories } = await importWithBug(bug, load);
      expect(await outcomeOf(() => stories[index]?.run())).toEqual(planted);
    });
  }
}
