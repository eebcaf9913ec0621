/** Loads the simulator with a seeded bug applied. No file is changed. */
import { register } from 'node:module';
import type { simulate } from '../simulation.ts';
import type { HookData } from './hooks.ts';
import { mutants, type SeededBug } from './mutants.ts';
import { BrokenMutantError, moduleUrl, patchModules } from './patch.ts';

/**
 * With a bug, the simulator and all its imports are loaded again under URLs that end in `?mutant=<bug>`, and only those
 * copies are patched. It does not matter which modules this thread has already loaded, and they stay as they are.
 */
export async function loadSimulate(bug: SeededBug | undefined): Promise<typeof simulate> {
  if (bug === undefined) return (await import('../simulation.ts')).simulate;
  const query = `?mutant=${bug}`;
  const sources = new Map([...patchModules(mutants[bug])].map(([file, text]) => [moduleUrl(file).href + query, text]));
  register<HookData>('./hooks.js', import.meta.url, { data: { query, sources } });
  try {
    const patched = (await import(moduleUrl('sim/simulation').href + query)) as { simulate: typeof simulate };
    return patched.simulate;
  } catch (cause) {
    throw new BrokenMutantError(`the patched modules do not load: ${String(cause)}`, { cause });
  }
}
