/** The script of `held-backup.long.test.ts`, on the release for which it was written. */
import { expect, onTestFinished, test } from 'vitest';
import { takeHeldBackup } from './support/held-backup.js';
import { useRelease } from './support/upgrade.ts';

const release = useRelease('2c9f3268');

test('a backup with hold counts as a success, and not as a continuous one', async () => {
  const metric = await takeHeldBackup(release, onTestFinished);
  await expect.poll(() => metric('flotilla_backup_last_success_timestamp_seconds')).toBeGreaterThan(0);
  expect(await metric('flotilla_backup_continuous_requested')).toBe(0);
});
