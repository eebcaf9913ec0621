/**
 * Bundles the entry points of the package into `lib/`. An application would otherwise resolve, read and link some 150
 * modules at every start. They are bundled together, so that they share one copy of each module.
 */
import { readFileSync, rmSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { build } from 'rolldown';
import { builtinsWithoutImports } from './builtins.js';

const manifest = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));

/** `name` is that of the bundled file. `module` is the compiled one below `dist/`. Neither has an extension. */
export const entryPoints = Object.entries(manifest.exports)
  .filter(([, target]) => typeof target !== 'string')
  .map(([subpath, target]) => ({
    subpath,
    name: /^\.\/dist\/lib\/(.*)\.js$/.exec(target.default)[1],
    module: /^\.\/dist\/(.*)\.d\.ts$/.exec(target.types)[1],
  }));

/** @param {string} directory the compiled program */
export async function bundleLibrary(directory) {
  rmSync(`${directory}/lib`, { recursive: true, force: true });
  await build({
    input: Object.fromEntries(entryPoints.map(({ name, module }) => [name, `${directory}/${module}.js`])),
    platform: 'node',
    external: (id, importer) => importer !== undefined && !id.startsWith('.') && !isAbsolute(id),
    plugins: [builtinsWithoutImports()],
    output: {
      // The chunks stay two levels below the package, because some modules find its files by their own URL.
      dir: `${directory}/lib`,
      format: 'esm',
      comments: false,
      chunkFileNames: 'part-[name].js',
      // An install may replace the package before a chunk is loaded on demand. A name such as `t` could then be linked
      // to another function of the chunks that are already loaded.
      minifyInternalExports: false,
    },
    logLevel: 'warn',
  });
}
