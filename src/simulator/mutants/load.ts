/** Loads the simulator with a seeded bug applied. No file is changed. */
import { registerHooks } from 'node:module';
import type { simulate } from '../simulation.ts';
import { hooksFor, type HookData } from './hooks.ts';
import { mutants, type SeededBug } from './mutants.ts';
import { BrokenMutantError, moduleUrl, patchModules } from './patch.ts';

export async function loadSimulate(bug: SeededBug | undefined): Promise<typeof simulate> {
  if (bug === undefined) return (await import('../simulation.ts')).simulate;
  return ((await importPatched('simulator/simulation', bug)) as { simulate: typeof simulate }).simulate;
}

/**
 * With a bug, the simulator and all its imports are loaded again under URLs that end in `?mutant=<bug>`, and only those
 * copies are patched. It does not matter which modules this thread has already loaded, and they stay as they are.
 */
async function importPatched(entry: string, bug: SeededBug): Promise<unknown> {
  const query = `?mutant=${bug}`;
  const sources = new Map([...patchModules(mutants[bug])].map(([file, text]) => [moduleUrl(file).href + query, text]));
  try {
    return await importCopy(entry, { query, sources });
  } catch (cause) {
    throw new BrokenMutantError(`the patched modules do not load: ${String(cause)}`, { cause });
  }
}

/** Loads a module and its relative imports again, under URLs that end in `data.query`. */
export function importCopy(entry: string, data: HookData): Promise<unknown> {
  registerHooks(hooksFor(data));
  return import(moduleUrl(entry).href + data.query);
}
