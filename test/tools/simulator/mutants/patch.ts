/** A seeded bug is a patch of the sources. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';

export interface Mutant {
  readonly description: string;
  readonly edits: readonly Edit[];
  /** Random runs never reach the patched code, so only the bug's story in `test/seeded/` catches it. */
  readonly storyOnly?: true;
}

export interface Edit {
  /** The module's path below `src/`, without the extension. */
  readonly file: string;
  /** Must occur exactly once in the module. Whitespace is ignored. */
  readonly find: string;
  /** `$&` stands for the text that was found. */
  readonly replace: string;
  /** Names that `replace` needs and the module lacks, each with the `file` that exports it. */
  readonly imports?: Readonly<Record<string, string>>;
}

/** The patch is at fault, so a failure says nothing about the simulator's checks. */
export class BrokenMutantError extends Error {
  override readonly name = 'BrokenMutantError';
}

/** A patch that refers to renamed or moved code fails with one of these errors, which must not count as a catch. */
export function isCrash(errorName: string): boolean {
  return ['ReferenceError', 'TypeError', 'SyntaxError'].includes(errorName);
}

const root = new URL('../../../../src/', import.meta.url);

export function moduleUrl(file: string): URL {
  return new URL(`${file}.ts`, root);
}

export function readModule(file: string): string {
  try {
    return readFileSync(moduleUrl(file), 'utf8');
  } catch (cause) {
    throw new BrokenMutantError(`cannot read ${file}.ts; update the patch in test/tools/simulator/mutants/`, {
      cause,
    });
  }
}

/** Returns the patched text of each module that the mutant edits, by `file`. Throws if an edit does not apply. */
export function patchModules({ edits }: Mutant, read: (file: string) => string = readModule): Map<string, string> {
  const modules = new Map<string, string>();
  for (const edit of edits) modules.set(edit.file, applyEdit(modules.get(edit.file) ?? read(edit.file), edit));
  return modules;
}

function applyEdit(text: string, { file, find, replace, imports = {} }: Edit): string {
  const characters = find.match(/\S/g) ?? [];
  const pattern = new RegExp(characters.map((one) => one.replace(/[$()*+.?[\\\]^{|}]/, '\\$&')).join('\\s*'), 'g');
  const count = text.match(pattern)?.length ?? 0;
  if (count !== 1) {
    throw new BrokenMutantError(
      `expected \`${find}\` once in ${file}, but found it ${count} times; update the patch in test/tools/simulator/mutants/`,
    );
  }
  // Imports are hoisted. At the end they do not shift the line numbers in stack traces.
  const importLines = Object.entries(imports).map(
    ([name, from]) => `\nimport { ${name} } from './${posix.relative(posix.dirname(file), from)}.ts';`,
  );
  return text.replace(pattern, replace) + importLines.join('');
}
