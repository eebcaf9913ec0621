/**
 * `node config/build/bundle.js <directory>` bundles the compiled program in that directory into `flotilla.js` and `bundle/`.
 * Resolving and reading three hundred modules would add a quarter of a second to every start. It also writes the
 * library to `lib/`, and the files of the web pages to `assets/`. The node of `flotilla/embedded` is a script of its
 * own, which V8 can cache.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { sep } from 'node:path';
import { build } from 'rolldown';
import { docsAssets, swaggerUiRoot, writeAssets } from './assets.js';
import { builtinsWithoutImports } from './builtins.js';
import { buildConsole } from './console.js';
import { bundleLibrary } from './library.js';
import { writeNpmignores } from './npmignore.js';
import { precompiledValidators } from './validators.js';

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error('usage: node config/build/bundle.js <directory of the compiled program>');

/** These load native code, threads or programs from files next to them, so they cannot move into the bundle. */
const externalPackages = ['classic-level', '@node-rs/crc32', 'pino'];
/** Only the commands that issue certificates load these, and `flotilla/testing` needs the installed copy anyway. */
const certificatePackages = ['@peculiar/x509', 'reflect-metadata'];
/** An optional peer, which is loaded only for an archive in S3. */
const awsSdk = '@aws-sdk/client-s3';
const externalCommands = /[/\\]cli[/\\]dev[/\\]dev\.js$/;
/** Node defines these globals as getters, which cost 20 ns per use. Imports cost nothing. */
const imported = {
  Buffer: ['node:buffer', 'Buffer'],
  process: ['node:process', 'default'],
  performance: ['node:perf_hooks', 'performance'],
};

rmSync(`${directory}/bundle`, { recursive: true, force: true });
const common = {
  platform: 'node',
  // The package's main entry is UMD, whose `require` calls a bundler cannot follow.
  resolve: { alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' } },
  plugins: [precompiledValidators(directory)],
  transform: { inject: imported },
  external: (id) => [...externalPackages, ...certificatePackages, awsSdk].includes(id) || externalCommands.test(id),
  logLevel: 'warn',
};
const { output } = await build({
  ...common,
  input: { flotilla: `${directory}/main.js`, 'bundle/embedded-worker': `${directory}/embedded/launcher.js` },
  plugins: [...common.plugins, builtinsWithoutImports()],
  output: {
    dir: directory,
    format: 'esm',
    comments: false,
    entryFileNames: '[name].js',
    chunkFileNames: 'bundle/[name].js',
    // Left alone, the bundler makes a chunk for each set of commands that share a module, and `get` loads fifty.
    codeSplitting: {
      groups: [
        {
          name: 'command-line',
          tags: ['$initial'],
          test: (id) => !/[/\\](?:main|launcher)\.js$/.test(id),
          priority: 2,
        },
        { name: 'client', test: /[/\\]cli[/\\]keys[/\\]run\.js$/, priority: 1 },
      ],
    },
  },
});
for (const { fileName, code } of output) writeFileSync(`${directory}/${fileName}`, inAscii(code));
const nodeScript = `${directory}/bundle/embedded-node.js`;
await build({
  ...common,
  input: `${directory}/embedded/worker.js`,
  plugins: [...common.plugins, requiredOnDemand(['pino'])],
  external: (id) => id !== 'pino' && common.external(id),
  output: {
    file: nodeScript,
    format: 'cjs',
    strict: true,
    // A module that is imported dynamically is a part of the script, but runs only at that import.
    codeSplitting: false,
    comments: false,
    postBanner: '(function (exports, require, __filename) {',
    postFooter: '})',
  },
});
writeFileSync(nodeScript, inAscii(readFileSync(nodeScript, 'utf8')));
await bundleLibrary(directory);
const webConsole = await buildConsole();
writeAssets(directory, { ...(await docsAssets()), ...webConsole.files });
const modules = [...output.flatMap((chunk) => chunk.moduleIds ?? []), ...webConsole.modules, swaggerUiRoot];
writeFileSync(`${directory}/bundle/LICENSES.txt`, licenses(modules));
writeNpmignores(directory);

/** One other character would make V8 decode the script, and keep it at two bytes a character. */
function inAscii(script) {
  const escape = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return script.replace(/[\u0080-\uffff]/g, escape);
}

/** A bundle loads its external packages at its start. These are required by the first module that imports them. */
function requiredOnDemand(names) {
  const prefix = '\0on-demand:';
  return {
    name: 'required-on-demand',
    resolveId(id, importer) {
      if (!names.includes(id)) return undefined;
      return importer?.startsWith(prefix) ? { id, external: true } : prefix + id;
    },
    load: (id) => (id.startsWith(prefix) ? `module.exports = require('${id.slice(prefix.length)}');` : undefined),
  };
}

/** The bundle redistributes other packages, so it carries their license texts. */
function licenses(modules) {
  const paths = modules.map((id) => id.replaceAll(sep, '/'));
  const packages = new Set(paths.flatMap((id) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []));
  const notices = [...packages].map((root) => {
    const { name, version, license } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'));
    const files = readdirSync(root).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    const texts = files.map((file) => readFileSync(`${root}/${file}`, 'utf8'));
    return [`== ${name} ${version} (${license}) ==`, ...texts].join('\n\n');
  });
  return notices.sort().join('\n\n');
}
