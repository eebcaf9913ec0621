/** The module hooks that `load.ts` registers. They do not await, so they serve both of Node's hook interfaces. */
import type { InitializeHook, LoadHook, ResolveHook } from 'node:module';

export interface HookData {
  /** Marks the URLs of the mutant's modules. */
  readonly query: string;
  /** The text of each patched module, by URL. */
  readonly sources: ReadonlyMap<string, string>;
}

let mutant: HookData;

export const initialize: InitializeHook<HookData> = (data) => {
  mutant = data;
};

/** Passes the query on to relative imports. Packages are shared. */
export const resolve: ResolveHook = (specifier, context, nextResolve) => {
  // After a second registration this hook runs twice for each import.
  const isRelative = specifier.startsWith('.') && !specifier.endsWith(mutant.query);
  const inherits = isRelative && context.parentURL?.endsWith(mutant.query) === true;
  return nextResolve(inherits ? specifier + mutant.query : specifier, context);
};

export const load: LoadHook = (url, context, nextLoad) => {
  const source = mutant.sources.get(url);
  return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true };
};
