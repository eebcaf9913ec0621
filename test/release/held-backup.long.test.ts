/** A backup script has the same effect on the alerts as in the newest release (see `programs.soak.test.ts`). */
import { expect, onTestFinished, test } from 'vitest';
import { workingTree } from './support/builds.js';
import { takeHeldBackup } from './support/held-backup.js';

test('a backup with hold counts as a success, and not as a continuous one', async () => {
  const metric = await takeHeldBackup(workingTree, onTestFinished);
  await expect.poll(() => metric('flotilla_backup_last_success_timestamp_seconds')).toBeGreaterThan(0);
  expect(await metric('flotilla_backup_continuous_requested')).toBe(0);
});
