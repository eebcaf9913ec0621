/** Runs nodes from any build of Flotilla: the working tree or a released commit. */
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { builtUrl } from '../../../bench/lib/checkout.js';

const run = promisify(execFile);

export const workingTree = fileURLToPath(new URL('../../..', import.meta.url));

/** The released commits, oldest first. The tests open the recorded data of each. */
export const releases = [
  'd795091',
  'ead60f5',
  '996b77d4',
  '1d702b92',
  '11f499e6',
  '2c9f3268',
  'bb443d0b',
  'b23f8b3b',
  'df280dc3',
  '7a82ec71',
];

/** The only release with which the tests compare programs, surfaces and mixed clusters. */
export const newestRelease = releases[releases.length - 1];
export const newestVersion = '0.9.0';

/** Version 0.8. It stays buildable, so that a test can show how nodes treat a version that is too old. */
export const unsupportedRelease = 'df280dc3';

/** A release and all later ones. */
export const releasesFrom = (/** @type {string} */ commit) => releases.slice(releases.indexOf(commit));

/**
 * Whether a release is the first that recorded something, or the newest. Slow tests of what can be done with a recording
 * run for these two, while the recordings between them must only open whole.
 * @type {(commit: string, first: string) => boolean}
 */
export const isFirstOrNewest = (commit, first) => commit === first || commit === newestRelease;

/** @type {(commit: string, name: string) => string} */
export const recordedFile = (commit, name) => join(workingTree, 'test/release', commit, name);

/**
 * Builds a commit of this repository in `directory`, with the runtime dependencies it was released with. The build tools
 * come from the working tree, through a link in the parent folder. Installing them, and checking types, would take
 * most of the time.
 */
async function buildCommit(commit, directory) {
  mkdirSync(directory, { recursive: true });
  const archive = join(directory, 'source.tar');
  await run('git', ['archive', '--output', archive, commit], { cwd: workingTree }).catch((cause) => {
    throw new Error(`Commit ${commit} is not available. Use a full clone, or run "git fetch --unshallow".`, { cause });
  });
  await run('tar', ['-xf', archive], { cwd: directory });
  dependOnPeers(join(directory, 'package.json'));
  await run('npm', ['ci', '--prefer-offline', '--omit=dev', '--ignore-scripts', '--no-audit'], { cwd: directory });
  const tools = join(workingTree, 'node_modules');
  symlinkSync(tools, join(dirname(directory), 'node_modules'));
  await run(join(tools, '.bin/tsc'), ['--noCheck', '--declaration', 'false'], { cwd: directory });
  await run(process.execPath, ['config/build/bundle.js', 'dist'], { cwd: directory });
}

/** The adapters load their peer libraries, which a release locks as development dependencies. */
function dependOnPeers(manifestFile) {
  const { peerDependencies = {}, ...manifest } = JSON.parse(readFileSync(manifestFile, 'utf8'));
  for (const name of Object.keys(peerDependencies)) {
    manifest.dependencies[name] = manifest.devDependencies[name];
    delete manifest.devDependencies[name];
  }
  writeFileSync(manifestFile, JSON.stringify(manifest));
}

/**
 * Not in `node_modules/.cache`, because the releases cannot be bundled below a folder of that name.
 * @type {(commit: string) => string}
 */
export const cachedBuild = (commit) => join(tmpdir(), `flotilla-releases-${userInfo().uid}`, commit);

/** Builds a commit in `cachedBuild(commit)`, unless an earlier test did. Tests share that build, so none may change it. */
export async function buildOnce(commit) {
  const target = cachedBuild(commit);
  if (existsSync(target)) return;
  mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
  const scratch = mkdtempSync(`${target}-`);
  const directory = join(scratch, 'build');
  try {
    await buildCommit(commit, directory);
    // The rename is atomic, so the target is either absent or complete.
    renameSync(directory, target);
  } catch (error) {
    // Another test may have finished the same build first.
    if (!existsSync(target)) throw error;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

/** Copies a build into `directory` without its bundle, so that its nodes run the modules, which can be patched. */
export function patchableCopy(build, directory) {
  const copy = join(directory, 'build');
  for (const part of ['dist', 'package.json']) cpSync(join(build, part), join(copy, part), { recursive: true });
  symlinkSync(join(build, 'node_modules'), join(copy, 'node_modules'));
  rmSync(join(copy, 'dist/flotilla.js'));
  return copy;
}

/** Imports a compiled module of a build. */
export function load(build, path) {
  return import(/* @vite-ignore */ builtUrl(path, build));
}

/**
 * Starts a node that keeps its files in `directory`. `ready` resolves when it prints its ready line.
 * @returns {Promise<{ node: import('../../../src/testing/node-process.ts').NodeProcess, ready: Promise<void> }>}
 */
export async function launch(build, directory, config, environment = {}) {
  const { NodeProcess } = await load(build, 'testing/node-process.js');
  const dataDir = join(directory, config.nodeId);
  writeFileSync(`${dataDir}.json`, JSON.stringify({ ...config, dataDir }));
  const node = new NodeProcess({
    nodeId: config.nodeId,
    configFile: `${dataDir}.json`,
    logFile: `${dataDir}.log`,
    environment,
  });
  return { node, ready: node.start() };
}
