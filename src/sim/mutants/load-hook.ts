/** The module hooks that `install.ts` registers. Node runs them on a thread of their own. */
import type { InitializeHook, LoadHook } from 'node:module';

/** The text of each patched module, by URL. */
export type PatchedSources = ReadonlyMap<string, string>;

let sources: PatchedSources = new Map();

export const initialize: InitializeHook<PatchedSources> = (data) => {
  sources = data;
};

export const load: LoadHook = (url, context, nextLoad) => {
  const source = sources.get(url);
  return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true };
};
