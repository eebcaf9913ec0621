/** Applies a seeded bug to the modules that this thread loads. No file is changed. */
import { register } from 'node:module';
import type { PatchedSources } from './load-hook.ts';
import { mutants, type SeededBug } from './mutants.ts';
import { BrokenMutantError, moduleUrl, patchModules } from './patch.ts';

/** Call this before importing the simulation: a module that is already loaded cannot be patched. There is no undo. */
export async function installMutant(bug: SeededBug): Promise<void> {
  const sources: PatchedSources = new Map(
    [...patchModules(mutants[bug])].map(([file, text]) => [
      moduleUrl(file).href,
      `${text}\nexport const isPatched = true;`,
    ]),
  );
  register('./load-hook.js', import.meta.url, { data: sources });
  for (const url of sources.keys()) {
    const loaded = (await import(url).catch((cause: unknown) => {
      throw new BrokenMutantError(`the patched ${url} does not load: ${String(cause)}`, { cause });
    })) as { readonly isPatched?: true };
    if (loaded.isPatched !== true) throw new BrokenMutantError(`${url} was loaded before it could be patched`);
  }
}
