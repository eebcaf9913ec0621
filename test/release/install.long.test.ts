/** Installs the package as a user would, from a fresh clone of the last commit, with no compiler for native code. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, posix } from 'node:path';
import { promisify } from 'node:util';
import ts from 'typescript';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { freePortBlock } from '../../src/testing/ports.ts';
import { workingTree } from './support/builds.js';

const installTimeoutMs = 600_000;
const root = mkdtempSync(join(tmpdir(), 'flotilla-install-'));
const clone = join(root, 'clone');
// If the AWS SDK were installed after all, it must not leave this machine.
const offline = { AWS_ENDPOINT_URL: 'http://127.0.0.1:1', AWS_EC2_METADATA_DISABLED: 'true' };
const env = {
  ...process.env,
  ...offline,
  CC: 'false',
  CXX: 'false',
  npm_config_prefer_offline: 'true',
  npm_config_audit: 'false',
};
const run = async (cwd: string, command: string, ...words: string[]) =>
  (await promisify(execFile)(command, words, { cwd, env })).stdout.trim();

let tarball: string;
beforeAll(async () => {
  await run(root, 'git', 'clone', '--quiet', workingTree, clone);
  tarball = join(clone, await run(clone, 'npm', 'pack', '--silent'));
}, installTimeoutMs);
afterAll(() => rmSync(root, { recursive: true }));

async function expectDevClusterServes(flotilla: string) {
  const port = await freePortBlock([0, 1, 2, 100, 101, 102]);
  const dev = spawn(flotilla, ['dev', '--ephemeral', '--port', String(port)], { cwd: root });
  const closed = once(dev, 'close');
  onTestFinished(async () => {
    dev.kill();
    await closed;
  });
  let output = '';
  for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (chunk) => (output += String(chunk)));
  await expect.poll(() => output, { timeout: 60_000 }).toContain('Ctrl-C');
  await run(root, flotilla, 'put', 'hello', 'world', '--server', `127.0.0.1:${port}`);
  expect(await run(root, flotilla, 'get', 'hello', '--server', `127.0.0.1:${port + 1}`)).toBe('world');
  for (const path of [
    '/',
    '/assets/console.js',
    '/docs',
    '/assets/swagger-ui-bundle.js',
    '/assets/swagger-ui.LICENSE.txt',
    '/metrics',
  ])
    expect((await fetch(`http://127.0.0.1:${port}${path}`)).status).toBe(200);
}

const example = `
  import { connect } from 'flotilla';
  import { followBackup } from 'flotilla/backup';
  import { open } from 'flotilla/embedded';
  import { KeyvFlotilla } from 'flotilla/keyv';
  import { FlotillaLevel } from 'flotilla/level';
  import { startCluster } from 'flotilla/testing';
  void startCluster({ nodes: 1, partitions: 2, timeoutMs: 120_000 }).then(async (cluster) => {
    const urls = cluster.nodes.map(({ url }) => url);
    const store = connect(urls);
    const level = new FlotillaLevel<string, number>(urls, { namespace: 'example', valueEncoding: 'json' });
    const keyv = new KeyvFlotilla(urls);
    await Promise.all([store.set('hello', 'world'), level.put('hello', 1), keyv.set('hello', 'keyv')]);
    console.log((await store.get('hello'))?.text(), (await level.get('hello'))?.toFixed(1), await keyv.get('hello'));
    await Promise.all([store.close(), level.close(), keyv.disconnect()]);
    await cluster.close();
    const embedded: typeof store = await open();
    console.log((await embedded.increment('count')).value);
    const backup = followBackup(embedded, 's3://bucket/path', { onError: () => undefined });
    console.log(await backup.flush().catch((error: Error) => /npm install [^"]+/.exec(error.message)?.[0]));
    await backup.close();
    await embedded.close();
  });
  // @ts-expect-error An address is not a number.
  export const mistyped = () => connect(7001);
  // @ts-expect-error The namespace is required.
  export const unnamed = () => new FlotillaLevel('localhost:7001', {});
`;

describe.each([
  ['tarball', () => tarball],
  ['git URL', () => `git+file://${clone}`],
])('installed into an empty project from a %s', (name, source) => {
  const project = join(root, name);
  beforeAll(async () => {
    mkdirSync(project);
    writeFileSync(join(project, 'package.json'), '{}');
    await run(project, 'npm', 'install', source());
  }, installTimeoutMs);

  test('flotilla dev serves writes and reads', () =>
    expectDevClusterServes(join(project, 'node_modules/.bin/flotilla')));

  test('a TypeScript program compiles, and runs with import and with require', async () => {
    const files = ['example.mts', 'example.cts'];
    for (const file of files) writeFileSync(join(project, file), example);
    const options = [
      '--strict',
      '--module',
      'nodenext',
      '--lib',
      'es2023',
      '--types',
      'node',
      '--typeRoots',
      join(workingTree, 'node_modules/@types'),
    ];
    await run(project, join(workingTree, 'node_modules/.bin/tsc'), ...options, ...files);
    expect(await run(project, 'node', 'example.mjs')).toBe('world 1.0 keyv\n1\nnpm install @aws-sdk/client-s3');
    expect(await run(project, 'node', 'example.cjs')).toBe('world 1.0 keyv\n1\nnpm install @aws-sdk/client-s3');
  });
});

describe('installed globally', () => {
  const prefix = join(root, 'global');
  const flotilla = join(prefix, 'bin/flotilla');
  beforeAll(() => run(root, 'npm', 'install', '--global', '--prefix', prefix, tarball), installTimeoutMs);

  test('flotilla dev serves writes and reads', () => expectDevClusterServes(flotilla));

  test('the client and the Keyv store load without server code and without any dependency', async () => {
    const alone = join(root, 'client-only');
    for (const path of ['package.json', 'dist/lib']) {
      const copy = join(alone, 'node_modules/flotilla', path);
      cpSync(join(prefix, 'lib/node_modules/flotilla', path), copy, { recursive: true });
    }
    expect(await run(alone, 'node', '-p', "typeof require('flotilla').connect")).toBe('function');
    expect(await run(alone, 'node', '-p', "typeof require('flotilla/keyv').KeyvFlotilla")).toBe('function');
  });
});

test('the tarball holds the built program and its license, and no sources or tests', async () => {
  const files = await packedFiles();
  expect(files.filter((path) => !/^dist\/(.*\.(js|d\.ts)|assets\/.*\.gz)$/.test(path)).toSorted()).toEqual([
    'LICENSE',
    'README.md',
    'dist/bundle/LICENSES.txt',
    'package.json',
    'src/command.js',
    'src/flotilla.js',
  ]);
});

/** The modules that no import names. */
const loadedByPath = ['dist/flotilla.js', 'dist/bundle/embedded-worker.js', 'dist/bundle/embedded-node.js'];

test('the tarball holds exactly the modules and declarations that the command and the exports reach', async () => {
  const exported = Object.values(manifest.exports).flatMap((target) =>
    typeof target === 'string' ? [] : [target.default, target.types],
  );
  const reached = new Set([manifest.bin.flotilla, ...exported, ...loadedByPath].map((path) => posix.normalize(path)));
  // The build searches the text for file names. TypeScript's scanner is an independent check of that.
  for (const file of reached) {
    for (const { fileName } of ts.preProcessFile(readFileSync(join(clone, file), 'utf8')).importedFiles) {
      if (!fileName.startsWith('.')) continue;
      const path = posix.join(posix.dirname(file), fileName);
      reached.add(file.endsWith('.d.ts') ? path.replace(/\.[jt]s$/, '.d.ts') : path);
    }
  }
  const packed = new Set((await packedFiles()).filter((path) => /\.(js|d\.ts)$/.test(path)));
  expect({
    missing: [...reached].filter((path) => !packed.has(path)),
    unreached: [...packed].filter((path) => !reached.has(path)),
  }).toEqual({ missing: [], unreached: [] });
});

async function packedFiles(): Promise<string[]> {
  return (await run(root, 'tar', '-tzf', tarball)).split('\n').map((path) => path.replace('package/', ''));
}
