/**
 * A copy of the built program with a seeded bug, to show that a test detects it. The copy is started by its own
 * `startCluster`, so other tests are unaffected.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { startCluster } from '../../../src/testing/cluster.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

export interface Fault {
  /** Within `dist`. */
  readonly file: string;
  /** Must occur exactly once in the file. */
  readonly original: string;
  readonly broken: string;
}

/** Reports a batch as durable as soon as it is passed to LevelDB. */
export const answersBeforeFsync: Fault = {
  file: 'storage/commit-queue.js',
  original: 'void batch.write().then(() => {',
  broken: 'void batch.write(); void Promise.resolve().then(() => {',
};

export interface PatchedProgram {
  readonly startCluster: typeof startCluster;
  remove(): void;
}

/** Throws if the patch no longer applies. It must then be updated, or the test would prove nothing. */
export async function programWith(fault: Fault): Promise<PatchedProgram> {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-fault-'));
  for (const part of ['dist', 'package.json']) cpSync(join(root, part), join(directory, part), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  const file = join(directory, 'dist', fault.file);
  const parts = readFileSync(file, 'utf8').split(fault.original);
  if (parts.length !== 2) throw new Error(`"${fault.original}" stands ${parts.length - 1} times in dist/${fault.file}`);
  writeFileSync(file, parts.join(fault.broken));
  // The existing bundle has the unpatched code.
  rmSync(join(directory, 'dist', 'flotilla.js'));
  const testing = pathToFileURL(join(directory, 'dist/testing/cluster.js')).href;
  const module = (await import(/* @vite-ignore */ testing)) as { readonly startCluster: typeof startCluster };
  return {
    startCluster: module.startCluster,
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}
