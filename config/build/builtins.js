/**
 * An import of a built-in module reads every export, and these modules have exports that load other modules when they
 * are read. `node:http` thus loads a WebSocket client, and `node:util` the worker threads. Together that takes longer than
 * the start of Node.js itself.
 */
const costlyImport =
  /^import (?:([\w$]+)(?:, )?)?(?:\{(.*)\})? from "(node:(?:buffer|crypto|fs|http|net|process|util))";$/gm;

/**
 * A bundler plugin that replaces those imports in ES modules with `process.getBuiltinModule`. Unlike a `require`, that
 * call still works if an application bundles the output again.
 */
export function builtinsWithoutImports() {
  const declarations = (_line, whole, names, id) =>
    [whole, names && `{${names.replaceAll(' as ', ': ')}}`]
      .filter((binding) => binding !== undefined)
      // The chunk may have a `process` of its own, which is declared here.
      .map((binding) => `const ${binding} = globalThis.process.getBuiltinModule("${id}");`)
      .join('\n');
  return { name: 'builtins-without-imports', renderChunk: (code) => code.replaceAll(costlyImport, declarations) };
}
