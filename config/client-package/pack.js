/**
 * Packs `flotilla-client` from the compiled client in `dist/`, and prints the name of the tarball. Its entry points are
 * those of `flotilla` that come from `src/client/` or `src/libraries/`. Each is at the top of the package, where
 * resolvers that ignore `exports` find it too.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { builtinsWithoutImports } from '../build/builtins.js';
import { entryPoints } from '../build/library.js';
import { peers } from './peers.js';

const root = fileURLToPath(new URL('../..', import.meta.url));
const main = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const entries = entryPoints.filter(({ module }) => /^(client|libraries)\//.test(module));

/** They are copied into the package with their licenses, so that it installs no other. */
const bundledPackages = ['croner', '@noble/hashes'];

const directory = mkdtempSync(join(tmpdir(), 'flotilla-client-'));
try {
  await bundle('cjs', 'js');
  await bundle('esm', 'mjs');
  writeTypes();
  write('package.json', `${JSON.stringify(manifest(), undefined, 2)}\n`);
  cpSync(join(root, 'LICENSE'), join(directory, 'LICENSE'));
  for (const name of bundledPackages) {
    cpSync(
      join(root, 'node_modules', name, 'LICENSE'),
      join(directory, `LICENSE-${name.replace('@', '').replace('/', '-')}`),
    );
  }
  cpSync(new URL('README.md', import.meta.url), join(directory, 'README.md'));
  const words = [process.env.npm_execpath, 'pack', '--silent', '--pack-destination', root];
  execFileSync(process.execPath, words, { cwd: directory, stdio: 'inherit' });
} finally {
  rmSync(directory, { recursive: true });
}

/** The ES modules are no wrappers of the CommonJS ones, whose `require` calls would fail in an ESM bundle. */
async function bundle(format, extension) {
  await build({
    input: Object.fromEntries(entries.map(({ name, module }) => [name, join(root, 'dist', `${module}.js`)])),
    cwd: root,
    platform: 'node',
    external: (id) => /^[^./](?!:\\)/.test(id) && !bundledPackages.some((name) => `${id}/`.startsWith(`${name}/`)),
    plugins: [builtinsWithoutImports()],
    output: {
      dir: directory,
      format,
      exports: 'named',
      esModule: true,
      entryFileNames: `[name].${extension}`,
      chunkFileNames: `lib/[name].${extension}`,
      codeSplitting: { groups: [{ name: 'shared', minShareCount: 2 }] },
    },
    logLevel: 'warn',
  });
}

/** Both module systems share one set of declarations, so a `Store` of one has the type of a `Store` of the other. */
function writeTypes() {
  const modules = new Set(entries.map(({ module }) => module));
  for (const module of modules) {
    const text = publicPartOf(module).replaceAll(/(from |import\()(['"])(\.[^'"]*)\.ts\2/g, (_, lead, __, path) => {
      modules.add(posix.join(posix.dirname(module), path));
      return `${lead}'${path}.js'`;
    });
    write(`types/${module}.d.ts`, text);
  }
  for (const { name, module } of entries) {
    const from = `from './types/${module}.js';\n`;
    const byDefault = /^export default (\w+);/m.exec(declarationsOf(module))?.[1];
    const text = `export * ${from}${byDefault === undefined ? '' : `export { ${byDefault} as default } ${from}`}`;
    write(`${name}.d.ts`, text);
    write(`${name}.d.mts`, text);
  }
}

/**
 * Omits what an application cannot call: the functions of inner modules, and constructors whose comment says what to
 * use instead. Their parameters would pull in the declarations of the whole client.
 */
function publicPartOf(module) {
  const whole = declarationsOf(module);
  if (entries.some((entry) => entry.module === module)) return whole;
  const text = whole
    .replaceAll(/^(\/\*\*((?!\*\/).)*\*\/\n)?export declare function .*?;\n(?![ }])/gms, '')
    .replaceAll(/(\/\*\* Use `[\w.]+`\. \*\/\n +)constructor\(.*\);/g, '$1private constructor();');
  const code = text.replaceAll(/^import .*|\/\*\*[^]*?\*\//gm, '');
  const isUsed = (name) => new RegExp(`\\b${name}\\b`).test(code);
  return text.replaceAll(/^import (?:type )?\{(.*)\} from '\..*\n/gm, (line, names) =>
    names.match(/\w+(?=,| $)/g).some(isUsed) ? line : '',
  );
}

function manifest() {
  const conditions = (name) => ({
    import: { types: `./${name}.d.mts`, default: `./${name}.mjs` },
    require: { types: `./${name}.d.ts`, default: `./${name}.js` },
  });
  return {
    name: 'flotilla-client',
    version: main.version,
    description: 'The Node.js client for Flotilla, a strongly consistent key-value store',
    license: main.license,
    type: 'commonjs',
    engines: main.engines,
    main: './index.js',
    types: './index.d.ts',
    exports: {
      ...Object.fromEntries(entries.map(({ subpath, name }) => [subpath, conditions(name)])),
      './package.json': './package.json',
    },
    peerDependencies: peers,
    peerDependenciesMeta: Object.fromEntries(Object.keys(peers).map((name) => [name, { optional: true }])),
  };
}

function declarationsOf(module) {
  return readFileSync(join(root, 'dist', `${module}.d.ts`), 'utf8');
}

function write(path, text) {
  mkdirSync(dirname(join(directory, path)), { recursive: true });
  writeFileSync(join(directory, path), text);
}
