/** Opens the embedded stores that `record.js` recorded for a release with the working tree. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { open } from '../../../src/embedded/open.ts';
import { load, recordedFile, workingTree } from './builds.js';

/** Opens a copy of the directory in `NAME.tar.gz`. */
export async function openRecorded(commit: string, name: 'embedded' | 'shared') {
  const parent = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  execFileSync('tar', ['-xzf', recordedFile(commit, `${name}.tar.gz`), '-C', parent]);
  const embedded = (await load(workingTree, 'embedded/open.js')) as { open: typeof open };
  const store = await embedded.open(join(parent, name), { shared: name === 'shared', timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  return store;
}
