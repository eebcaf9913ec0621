/**
 * A lint rule against import cycles at run time, where the order of loading decides what is defined. `import type` is
 * erased and `import()` runs after loading, so neither counts. `import { type X }` does: the compiler keeps it.
 *
 * In `src/client/`, `import type` counts too, so that the client can be read from the bottom up.
 */
import { readFileSync, statSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import { parseSync } from 'rolldown/utils';
import { sourcePath } from './import-rules.js';

export const importCyclesRule = {
  meta: { type: 'problem', schema: [], messages: { cycle: 'Import cycle: {{cycle}}.' } },
  create(context) {
    const { cwd } = context;
    // Paths are compared as text, so this one needs the separators that `resolve` gives the others.
    const filename = resolve(context.filename);
    const visited = new Set();
    /** @param {any} node */
    const check = (node) => {
      if (!counts(node, filename)) return;
      const path = findPath(resolve(dirname(filename), node.source.value), filename, visited);
      if (path === undefined) return;
      const cycle = [filename, ...path].map((file) => relative(cwd, file)).join(' -> ');
      context.report({ node, messageId: 'cycle', data: { cycle } });
    };
    return { ImportDeclaration: check, ExportNamedDeclaration: check, ExportAllDeclaration: check };
  },
};

/** Whether a statement of `file` is an import that can be part of a cycle. @param {any} node @param {string} file */
function counts(node, file) {
  if (!node.source?.value.startsWith('.')) return false;
  const isErased = node.importKind === 'type' || node.exportKind === 'type';
  return !isErased || sourcePath(file)?.startsWith('client/') === true;
}

/** @param {string} from @param {string} to @param {Set<string>} visited @returns {string[] | undefined} */
function findPath(from, to, visited) {
  if (from === to) return [to];
  if (visited.has(from)) return undefined;
  visited.add(from);
  for (const next of importsOf(from)) {
    const path = findPath(next, to, visited);
    if (path !== undefined) return [from, ...path];
  }
  return undefined;
}

/** Checked against the modification time, because an editor keeps the rule loaded. */
const cache = new Map();

/** @param {string} file @returns {string[]} */
function importsOf(file) {
  const modifiedAt = statSync(file, { throwIfNoEntry: false })?.mtimeMs;
  if (modifiedAt === undefined) return [];
  if (cache.get(file)?.modifiedAt !== modifiedAt) {
    const { body } = parseSync(file, readFileSync(file, 'utf8')).program;
    const imports = body
      .filter((node) => counts(node, file))
      .map((/** @type {any} */ node) => resolve(dirname(file), node.source.value));
    cache.set(file, { modifiedAt, imports });
  }
  return cache.get(file).imports;
}
