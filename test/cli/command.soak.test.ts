/** Version 0.4 shows the behaviour that `command.long.test.ts` expects of today's command. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, test } from 'vitest';
import { useRelease } from '../release/support/upgrade.ts';
import { expectRestartOfHungNode } from './supervisor.ts';

const release = useRelease('11f499e6');

test('a supervisor kills and restarts a hung node of 11f499e6', () => {
  const project = mkdtempSync(join(tmpdir(), 'flotilla-command-'));
  onTestFinished(() => rmSync(project, { recursive: true }));
  return expectRestartOfHungNode(join(release, 'src/flotilla.js'), project);
});
