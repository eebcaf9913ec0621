/**
 * A copy of the built program with a seeded bug, to show that a test detects it. The copy is started by its own
 * `startCluster`, so other tests are unaffected.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { startTimeoutMs, type ClusterOptions, type startCluster } from '../../start-cluster.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

export interface Fault {
  /** Must occur exactly once in the modules of `dist/bundle`, which start much faster than the unbundled ones. */
  readonly original: string;
  readonly broken: string;
}

/** Reports a batch as durable as soon as it is passed to LevelDB. */
export const answersBeforeFsync: Fault = {
  original: 'batch.write().then(() => {',
  broken: 'batch.write(); Promise.resolve().then(() => {',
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
  const bundle = join(directory, 'dist/bundle');
  let patches = 0;
  // The embedded store has a script of its own, which a server does not run.
  for (const name of readdirSync(bundle).filter((one) => !one.startsWith('embedded-node.'))) {
    const parts = readFileSync(join(bundle, name), 'utf8').split(fault.original);
    if (parts.length > 1) writeFileSync(join(bundle, name), parts.join(fault.broken));
    patches += parts.length - 1;
  }
  if (patches !== 1) throw new Error(`"${fault.original}" occurs ${patches} times in dist/bundle`);
  const testing = pathToFileURL(join(directory, 'dist/testing/cluster.js')).href;
  const module = (await import(/* @vite-ignore */ testing)) as { readonly startCluster: typeof startCluster };
  return {
    startCluster: ((options?: ClusterOptions) =>
      module.startCluster({ timeoutMs: startTimeoutMs, ...options })) as typeof startCluster,
    remove: () => rmSync(directory, { recursive: true, force: true }),
  };
}
