/** Builds the console from `src/console/`. `tsc -p src/console` checks its types, and emits nothing. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { pinScripts } from './assets.js';

const source = (path) => fileURLToPath(new URL(`../../src/console/${path}`, import.meta.url));
const read = (path) => readFileSync(path, 'utf8');

/** In the order of the cascade. */
const styleSheets = [
  createRequire(import.meta.url).resolve('uplot/dist/uPlot.min.css'),
  ...['base', 'components', 'overview', 'plots', 'keys', 'queues'].map((name) => source(`styles/${name}.css`)),
];

/** Returns the console's files by name, and the paths of the modules in its script. */
export async function buildConsole() {
  const { output } = await build({
    input: source('main.tsx'),
    tsconfig: source('tsconfig.json'),
    platform: 'browser',
    output: {
      format: 'esm',
      minify: true,
      banner:
        '/*! Includes Preact, uPlot, CodeMirror, Croner, jsdiff, noble-hashes and jsonc-parser. See LICENSES.txt in the package. */',
    },
    write: false,
    logLevel: 'warn',
  });
  const files = {
    'console.js': output[0].code,
    'console.css': styleSheets.map(read).join('\n'),
    'console.svg': read(source('icon.svg')),
  };
  return {
    files: { ...files, 'console.html': pinScripts(read(source('index.html')), files) },
    modules: output[0].moduleIds,
  };
}
