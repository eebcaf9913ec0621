import { sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test, vi, type WorkerGlobalState } from 'vitest';
import { mutants, type SeededBug } from '../tools/simulator/mutants/mutants.ts';
import { isCrash, moduleUrl, patchModules } from '../tools/simulator/mutants/patch.ts';
import type { Violation } from '../tools/simulator/violation.ts';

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

/** Declares a test for each story of these files, which runs it with its bug. */
export async function testWithBugs(files: readonly (() => Promise<{ stories: readonly Story[] }>)[]): Promise<void> {
  for (const load of files) {
    for (const [index, { bug, title, planted }] of (await load()).stories.entries()) {
      test(`${bug}: ${title}`, async () => {
        const { stories } = await importWithBug(bug, load);
        expect(await outcomeOf(() => stories[index]?.run())).toEqual(planted);
      });
    }
  }
}

/** Loads a module again, this time with the bug's patch applied. */
export async function importWithBug<Module>(bug: SeededBug, load: () => Promise<Module>): Promise<Module> {
  await load();
  const patched = [...patchModules(mutants[bug])].map(([file, text]) => ({
    path: fileURLToPath(moduleUrl(file)),
    text,
  }));
  const restore = unloadWithImporters(patched.map(({ path }) => path));
  for (const { path, text } of patched) {
    // The plugin in config/vitest.config.ts serves the text in place of the file.
    vi.doMock(path, () => import(`${path}?patched=${Buffer.from(text).toString('base64url')}`));
  }
  try {
    return await load();
  } finally {
    for (const { path } of patched) vi.doUnmock(path);
    restore();
  }
}

/**
 * Like `vi.resetModules`, but only for these files and their direct and indirect importers. The hundreds of other
 * modules keep their compiled code. Returns a function that puts the original modules back.
 */
function unloadWithImporters(paths: readonly string[]): () => void {
  const { evaluatedModules } = Reflect.get(globalThis, '__vitest_worker__') as WorkerGlobalState;
  const files = new Set(paths.map((path) => path.replaceAll(sep, '/')));
  const modules = new Set([...evaluatedModules.idToModuleMap.values()].filter(({ file }) => files.has(file)));
  // The loop also visits the modules that it adds.
  for (const { importers } of modules) {
    for (const id of importers) {
      const importer = evaluatedModules.getModuleById(id);
      if (importer !== undefined) modules.add(importer);
    }
  }
  const originals = [...modules].map((module) => {
    const { promise, evaluated, meta } = module;
    return { module, state: { promise, exports: module.exports as unknown, evaluated, meta } };
  });
  for (const module of modules) Object.assign(module, { promise: undefined, exports: undefined, evaluated: false });
  return () => {
    for (const { module, state } of originals) Object.assign(module, state);
  };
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
