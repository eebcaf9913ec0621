import { fileURLToPath } from 'node:url';
import { vi } from 'vitest';
import { mutants, type SeededBug } from '../../src/testing/sim/mutants/mutants.ts';
import { isCrash, moduleUrl, patchModules } from '../../src/testing/sim/mutants/patch.ts';
import type { Violation } from '../../src/testing/sim/violation.ts';

/** The shortest scenario that shows a seeded bug. */
export interface Story {
  readonly bug: SeededBug;
  readonly title: string;
  readonly run: () => unknown;
  /** The result of `run` on the real code. */
  readonly without: unknown;
  /** The result of `run` on the patched code, or the message of the error that it throws. */
  readonly planted: unknown;
}

/** Loads a module and all its imports again, this time with the bug's patch applied. */
export async function importWithBug<Module>(bug: SeededBug, load: () => Promise<Module>): Promise<Module> {
  const patched = [...patchModules(mutants[bug])].map(([file, text]) => ({
    path: fileURLToPath(moduleUrl(file)),
    text,
  }));
  for (const { path, text } of patched) {
    // The plugin in config/vitest.config.ts serves the text in place of the file.
    vi.doMock(path, () => import(`${path}?patched=${Buffer.from(text).toString('base64url')}`));
  }
  vi.resetModules();
  try {
    return await load();
  } finally {
    for (const { path } of patched) vi.doUnmock(path);
  }
}

/** The result of `run`, or the message of its error. An error that only shows a broken patch is thrown. */
export async function outcomeOf(run: () => unknown): Promise<unknown> {
  try {
    return await run();
  } catch (error) {
    // The simulator wraps errors in a violation, whose rule is the name of the original error.
    const failure = error as Error & Partial<Violation>;
    if (isCrash(failure.rule ?? failure.name)) throw error;
    return failure.message;
  }
}
