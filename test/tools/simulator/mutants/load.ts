/** Loads the simulator with a seeded bug applied. No file is changed. */
import { registerHooks } from 'node:module';
import { assert } from '../../../../src/base/assert.ts';
import type { simulate } from '../simulation.ts';
import { hooksFor, type HookData } from './hooks.ts';
import { mutants, type SeededBug } from './mutants.ts';
import { BrokenMutantError, moduleUrl, patchModules } from './patch.ts';

interface Simulation {
  readonly simulate: typeof simulate;
}

let hasLoadedBug = false;

export async function loadSimulate(bug: SeededBug | undefined): Promise<typeof simulate> {
  if (bug === undefined) return (await import('../simulation.ts')).simulate;
  return (await importPatched(bug)).simulate;
}

/**
 * With a bug, the simulator and all its imports are loaded again under URLs that end in `?mutant`, and only those
 * copies are patched. It does not matter which modules this thread has already loaded, and they stay as they are.
 *
 * All bugs use the same URLs, so that they share Node's compile cache, which checks each entry against its source. A
 * thread can therefore load only one bug.
 */
async function importPatched(bug: SeededBug): Promise<Simulation> {
  assert(!hasLoadedBug, 'a thread loads only one bug');
  hasLoadedBug = true;
  const query = '?mutant';
  const sources = new Map([...patchModules(mutants[bug])].map(([file, text]) => [moduleUrl(file).href + query, text]));
  try {
    return await importCopy({ query, sources });
  } catch (cause) {
    throw new BrokenMutantError(`the patched modules do not load: ${String(cause)}`, { cause });
  }
}

/** Loads the simulator and its relative imports again, under URLs that end in `data.query`. */
export function importCopy(data: HookData): Promise<Simulation> {
  registerHooks(hooksFor(data));
  return import(new URL('../simulation.ts', import.meta.url).href + data.query) as Promise<Simulation>;
}
