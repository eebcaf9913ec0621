#!/usr/bin/env sh
// 2>/dev/null; export MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=33554432 UV_THREADPOOL_SIZE="${UV_THREADPOOL_SIZE:-8}"
// 2>/dev/null; exec node --heap-growing-percent=100 --max-semi-space-size=32 "$0" "$@"
/**
 * The launcher for `command.js`, `npm start` and the image. It checks the Node version, rebuilds a checkout whose
 * sources have changed, and runs the program in `dist/`. It is plain JavaScript because it runs before the first build.
 *
 * The two lines above are comments to Node and commands to the shell. They apply the settings explained in
 * `testing/node-process.ts`, which must be in place before Node starts. BusyBox has no `env -S` to do that.
 */
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

checkNodeVersion();

// An import would also load the streams and promises of `node:fs`, which most commands do not need.
const { existsSync, readdirSync, renameSync, rmSync, statSync } = process.getBuiltinModule('node:fs');
const { createRequire, enableCompileCache } = process.getBuiltinModule('node:module');

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
const entry = join(dist, 'main.js');
/** The same program in a few files, which load faster. */
const bundle = join(dist, 'flotilla.js');
const bundler = join(root, 'config', 'build', 'bundle.js');

if (!isBuilt()) build();
cacheCompiledCode();
await import(pathToFileURL(existsSync(bundle) ? bundle : entry).href);

/** The range is that of `engines` in package.json. */
function checkNodeVersion() {
  if (Number.parseInt(process.versions.node) >= 26) return;
  fail(`Flotilla needs Node.js 26 or later; this is ${process.versions.node} (${process.execPath})`);
}

/**
 * Compiling the program takes a fifth of a short command's time. Node.js checks a cached module against its source.
 *
 * Safety: the cache is code, so it is kept beside the program, where only those who could change the program can write.
 * Node.js tells its versions apart, but V8 may crash on the cache of another build, so each binary has its own folder.
 */
function cacheCompiledCode() {
  try {
    // The owner could not remove a folder that root has created.
    if (process.geteuid !== undefined && process.geteuid() !== statSync(dist).uid) return;
    const { size, mtimeMs } = statSync(process.execPath);
    enableCompileCache(join(dist, 'cache', `${size}-${Math.floor(mtimeMs / 1000)}`));
  } catch {
    // A missing cache only costs time.
  }
}

/** True when every source has an output at least as new. Without sources or a compiler, any build counts. */
function isBuilt() {
  if (!existsSync(entry) && !existsSync(bundle)) return false;
  const sources = compiledSources();
  if (sources.length === 0 || compiler() === undefined) return true;
  const settings = Math.max(modifiedAt(join(root, 'tsconfig.json')) ?? 0, modifiedAt(bundler) ?? 0);
  const bundledAt = existsSync(bundler) ? (modifiedAt(bundle) ?? 0) : Infinity;
  return sources.every((source) => {
    const output = isPageSource(source) ? bundledAt : (modifiedAt(join(dist, source.replace(/\.ts$/, '.js'))) ?? 0);
    const changed = Math.max(settings, modifiedAt(join(root, 'src', source)) ?? Infinity);
    return output >= changed && bundledAt >= changed;
  });
}

function compiledSources() {
  const names = readdirSync(join(root, 'src'), { recursive: true });
  return names.filter((name) => isPageSource(name) || /(?<!\.d)\.ts$/.test(name));
}

/** The bundler reads HTML files and the console's sources itself, so they have no output of their own. */
function isPageSource(source) {
  return /\.html$|^console[/\\].*\.(tsx?|css|svg|json)$/.test(source);
}

/**
 * Compiles into a temporary directory and then swaps it in, so a failed or interrupted build leaves a working program.
 * If two builds run at once, the second finds `dist/` up to date and discards its own output, because the first may
 * already be running from those files.
 */
function build() {
  const tsc = compiler();
  if (tsc === undefined) fail('dist/ is missing and TypeScript is not installed: run "npm ci" first');
  // Unlike a write to the stream, this ignores a broken output.
  console.error('building...');
  const fresh = join(root, `.dist-building-${process.pid}`);
  const steps = [[tsc, '-p', root, '--outDir', fresh]];
  if (existsSync(bundler)) steps.push([bundler, fresh]);
  const failed = steps.map(runNode).find(({ status }) => status !== 0);
  if (failed === undefined && !isBuilt()) replaceDirectory(dist, fresh);
  rmSync(fresh, { recursive: true, force: true });
  if (failed !== undefined) fail(`the build failed:\n${failed.stdout}`);
}

function runNode(words) {
  const { spawnSync } = process.getBuiltinModule('node:child_process');
  return spawnSync(process.execPath, words, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });
}

function replaceDirectory(current, fresh) {
  const old = join(root, `.dist-old-${process.pid}`);
  if (existsSync(current)) renameSync(current, old);
  try {
    renameSync(fresh, current);
  } catch (error) {
    // A concurrent build of the same sources may have finished between the two renames.
    if (!isBuilt()) throw error;
  }
  rmSync(old, { recursive: true, force: true });
}

function compiler() {
  try {
    return join(createRequire(import.meta.url).resolve('@typescript/native/package.json'), '../lib/tsc.js');
  } catch {
    return undefined;
  }
}

function modifiedAt(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs;
}

function fail(message) {
  process.stderr.write(`flotilla: ${message}\n`);
  process.exit(1);
}
