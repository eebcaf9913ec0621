/** The shipped alert rules, evaluated by `promtool`. `prometheus.test.ts` checks that every alert has its cases. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';

test.skipIf(spawnSync('promtool', ['--version']).error !== undefined)('the alerts pass their cases', () => {
  const words = ['test', 'rules', 'alert-cases.yaml', 'backup-alert-cases.yaml'];
  const cwd = new URL('.', import.meta.url);
  const { status, stdout, stderr } = spawnSync('promtool', words, { cwd, encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
});
