/** The programs that the long suite runs on the working tree do work on the newest release. */
import { expect, onTestFinished, test } from 'vitest';
import { takeHeldBackup } from './support/held-backup.js';
import { runShellScripts } from './support/shell-scripts.ts';
import { listLevelKeys } from './support/small-pages.js';
import { skipLargeBranches } from './support/unused-branch.js';
import { useRelease } from './support/upgrade.ts';

const release = useRelease();

test('the shell scripts work', () => runShellScripts(release));

test('Level lists its keys from a node with a low limit for pages', () => listLevelKeys(release));

test('a transaction with a range commits, although its other branch would read too much', () =>
  skipLargeBranches(release));

test('a backup with hold counts as a success, and not as a continuous one', async () => {
  const metric = await takeHeldBackup(release, onTestFinished);
  await expect.poll(() => metric('flotilla_backup_last_success_timestamp_seconds')).toBeGreaterThan(0);
  expect(await metric('flotilla_backup_continuous_requested')).toBe(0);
});
