/**
 * Finds the code that simulated runs never executed, to show which workload or fault is missing.
 *
 * V8 counts how often each block of the compiled modules runs (`recorder.ts`). The compiler only erases types, so a
 * compiled module has the same statements as its source, in the same order (`outline.ts`). The nth statement of the
 * source was therefore executed if V8 counted the block that holds the nth statement of the compiled module.
 */
import type { ModuleCoverage } from './module-coverage.ts';
import type { CountedRange } from './recorder.ts';

/** Paths below `src/`. */
export const measuredFolders = ['core', 'cluster', 'server/service'];

/** What ran since the previous sample, by the module's path below `src/`, without the extension. */
export type CoverageSample = ReadonlyMap<string, readonly CountedRange[]>;

/** A module that no sample names was never loaded, and all of its statements remain unexecuted. */
export function addSample(modules: readonly ModuleCoverage[], sample: CoverageSample): void {
  for (const module of modules) module.add(sample.get(module.file) ?? []);
}
