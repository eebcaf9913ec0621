/**
 * `node config/bundle.js <directory>` bundles the compiled program in that directory into `flotilla.js` and `bundle/`.
 * Resolving and reading three hundred modules would add a quarter of a second to every start. It also writes the
 * files of the web pages to `assets/`. The worker of `flotilla/embedded` is a second entry, which shares the chunks.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { build } from 'rolldown';
import { docsAssets, swaggerUiRoot, writeAssets } from './assets.js';
import { buildConsole } from './console.js';
import { precompiledValidators } from './validators.js';

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error('usage: node config/bundle.js <directory of the compiled program>');

/** These load native code, threads or programs from files next to them, so they cannot move into the bundle. */
const externalPackages = ['classic-level', '@node-rs/crc32', 'pino'];
/** Only the commands that issue certificates load these, and `flotilla/testing` needs the installed copy anyway. */
const certificatePackages = ['@peculiar/x509', 'reflect-metadata'];
const externalCommands = /\/cli\/(?:dev\/dev|testing\/(?:sim|check))\.js$/;
/** Node defines these globals as getters, which cost 20 ns per use. Imports cost nothing. */
const imported = {
  Buffer: ['node:buffer', 'Buffer'],
  process: ['node:process', 'default'],
  performance: ['node:perf_hooks', 'performance'],
};

rmSync(`${directory}/bundle`, { recursive: true, force: true });
const { output } = await build({
  input: { flotilla: `${directory}/main.js`, 'bundle/embedded-worker': `${directory}/embedded/worker.js` },
  platform: 'node',
  // The package's main entry is UMD, whose `require` calls a bundler cannot follow.
  resolve: { alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' } },
  plugins: [precompiledValidators(directory)],
  transform: { inject: imported },
  external: (id) => externalPackages.includes(id) || certificatePackages.includes(id) || externalCommands.test(id),
  output: { dir: directory, format: 'esm', entryFileNames: '[name].js', chunkFileNames: 'bundle/[name].js' },
  logLevel: 'warn',
});
const webConsole = await buildConsole();
writeAssets(directory, { ...(await docsAssets()), ...webConsole.files });
const modules = [...output.flatMap((chunk) => chunk.moduleIds ?? []), ...webConsole.modules, swaggerUiRoot];
writeFileSync(`${directory}/bundle/LICENSES.txt`, licenses(modules));

/** The bundle redistributes other packages, so it carries their license texts. */
function licenses(modules) {
  const packages = new Set(modules.flatMap((id) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []));
  const notices = [...packages].map((root) => {
    const { name, version, license } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'));
    const files = readdirSync(root).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    const texts = files.map((file) => readFileSync(`${root}/${file}`, 'utf8'));
    return [`== ${name} ${version} (${license}) ==`, ...texts].join('\n\n');
  });
  return notices.sort().join('\n\n');
}
