/** The module hooks that `load.ts` registers. */
import type { RegisterHooksOptions } from 'node:module';

export interface HookData {
  /** Marks the URLs of the mutant's modules. */
  readonly query: string;
  /** The text of each patched module, by URL. */
  readonly sources: ReadonlyMap<string, string>;
}

export function hooksFor({ query, sources }: HookData): RegisterHooksOptions {
  return {
    /** Passes the query on to relative imports. Packages are shared. */
    resolve(specifier, context, nextResolve) {
      // If the same copy is loaded again, two of these hooks run for each import.
      const isRelative = specifier.startsWith('.') && !specifier.endsWith(query);
      const inherits = isRelative && context.parentURL?.endsWith(query) === true;
      return nextResolve(inherits ? specifier + query : specifier, context);
    },
    load(url, context, nextLoad) {
      const source = sources.get(url);
      return source === undefined
        ? nextLoad(url, context)
        : { format: 'module-typescript', source, shortCircuit: true };
    },
  };
}
