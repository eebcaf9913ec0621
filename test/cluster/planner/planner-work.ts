/** Measures planning in steps. Unlike time, they are the same on every machine and in every run. */
import { Draft } from '../../../src/cluster/planner/draft.ts';
import { LeadershipDraft } from '../../../src/cluster/planner/leaderships.ts';
import { MoveLinks } from '../../../src/cluster/planner/links.ts';

const prototypes = [Draft.prototype, MoveLinks.prototype, LeadershipDraft.prototype];

/** A step is a call to a public method of the planners' data structures. */
export function countSteps<T>(work: () => T): { result: T; steps: number } {
  const methods = prototypes.flatMap((prototype) =>
    Object.getOwnPropertyNames(prototype)
      .filter((name) => name !== 'constructor')
      .map((name) => ({ prototype, name, method: Reflect.get(prototype, name) as (...args: unknown[]) => unknown })),
  );
  let steps = 0;
  // Vitest's spies would keep the arguments of millions of calls.
  for (const { prototype, name, method } of methods) {
    Reflect.set(prototype, name, function (this: unknown, ...args: unknown[]) {
      steps += 1;
      return method.apply(this, args);
    });
  }
  try {
    const result = work();
    return { result, steps };
  } finally {
    for (const { prototype, name, method } of methods) Reflect.set(prototype, name, method);
  }
}
