/** Packs both packages, installs them outside the checkout, and uses them with the tools that applications use. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { workingTree } from './support/builds.js';
import { deliberateBreaks } from './support/type-breaks.ts';
import { changesSinceRelease } from './support/type-changes.ts';

const installTimeoutMs = 600_000;
const tools = ['jest@30.5.2', 'esbuild@0.28.2', 'publint@0.3.25', '@arethetypeswrong/cli@0.18.5'];
const { version, devDependencies } = JSON.parse(readFileSync(join(workingTree, 'package.json'), 'utf8')) as {
  version: string;
  devDependencies: Record<string, string>;
};
const peers = ['keyv', 'express-session', 'express-rate-limit', '@types/express-session', '@types/node', 'zod'];

const root = mkdtempSync(join(tmpdir(), 'flotilla-packages-'));
const checkout = join(root, 'checkout');
const tarballs = {
  flotilla: join(checkout, `flotilla-${version}.tgz`),
  client: join(checkout, `flotilla-client-${version}.tgz`),
};
/** Has only the client. */
const alone = join(root, 'alone');
/** Has both packages, the peers and the tools. */
const project = join(root, 'project');
const env: NodeJS.ProcessEnv = { ...process.env, npm_config_prefer_offline: 'true', npm_config_audit: 'false' };

async function run(cwd: string, command: string, ...words: string[]): Promise<string> {
  try {
    return (await promisify(execFile)(command, words, { cwd, env })).stdout.trim();
  } catch (error) {
    throw new Error(`${String(error)}\n${(error as { stdout: string }).stdout}`, { cause: error });
  }
}

const tool = (name: string) => join(project, 'node_modules/.bin', name);

let cluster: TestCluster;
beforeAll(async () => {
  // A copy, which leaves no tarball in the working tree. Without the sources, the existing build is packed.
  for (const path of ['package.json', 'README.md', 'LICENSE', 'config', 'dist', 'src/command.js', 'src/flotilla.js']) {
    cpSync(join(workingTree, path), join(checkout, path), { recursive: true });
  }
  symlinkSync(join(workingTree, 'node_modules'), join(checkout, 'node_modules'));
  await run(checkout, 'npm', 'run', 'pack:client');
  await run(checkout, 'npm', 'pack');
  const install = (directory: string, ...packages: string[]) => {
    mkdirSync(directory);
    writeFileSync(join(directory, 'package.json'), '{}');
    return run(directory, 'npm', 'install', '--ignore-scripts', ...packages);
  };
  await install(alone, tarballs.client);
  const pinned = peers.map((name) => `${name}@${devDependencies[name]!}`);
  await install(project, ...Object.values(tarballs), ...tools, ...pinned);
  cluster = await startCluster({ nodes: 1, partitions: 2 });
  env['SERVER'] = cluster.nodes[0]!.url;
}, installTimeoutMs);
afterAll(async () => {
  rmSync(root, { recursive: true });
  await cluster.close();
});

/** Writes a program that imports a name from each module: as an ES module, or as CommonJS for a `.cjs` file. */
function program(path: string, imports: Readonly<Record<string, string>>, body: string): string {
  const lines = Object.entries(imports).map(([name, from]) =>
    path.endsWith('.cjs') ? `const { ${name} } = require('${from}');` : `import { ${name} } from '${from}';`,
  );
  writeFileSync(path, `${lines.join('\n')}\nvoid (async () => {${body}})();`);
  return path;
}

const writeAndRead = (text: string) => `
  const store = connect(process.env.SERVER, { timeoutMs: 60000 });
  await store.set('package', '${text}');
  console.log((await store.get('package')).text());
  await store.close();`;

const writeAndReadLevel = (text: string) => `
  const db = new FlotillaLevel(process.env.SERVER, { namespace: 'package', timeoutMs: 60000 });
  await db.put('key', '${text}');
  console.log(await db.get('key'));
  await db.close();`;

describe('the client package alone', () => {
  test('installs no other package', () => {
    const modules = join(alone, 'node_modules');
    expect(readdirSync(modules).filter((name) => !name.startsWith('.'))).toEqual(['flotilla-client']);
    const paths = readdirSync(modules, { recursive: true, encoding: 'utf8' });
    expect(paths).toEqual(expect.arrayContaining(['flotilla-client/README.md', 'flotilla-client/LICENSE']));
  });

  test.each(['js', 'mjs'])('keeps the private names, comments and indentation of the source in .%s', (extension) => {
    const code = readFileSync(join(alone, `node_modules/flotilla-client/lib/shared.${extension}`), 'utf8');
    expect(code).toMatch(/^\s+this\.#[a-z]{6,} = /m);
    expect(code).toMatch(/^\s+\/\*\* .* \*\/$/m);
  });

  test.each(['mjs', 'cjs'])('writes and reads under Node, in a .%s file', async (extension) => {
    const file = program(join(alone, `node.${extension}`), { connect: 'flotilla-client' }, writeAndRead(extension));
    expect(await run(alone, 'node', '--no-experimental-require-module', file)).toBe(extension);
  });

  test.each(['esm', 'cjs'])('writes and reads in an esbuild bundle of format %s', async (format) => {
    const file = program(join(alone, 'entry.mjs'), { connect: 'flotilla-client' }, writeAndRead(format));
    const bundle = join(root, format === 'esm' ? 'bundle.mjs' : 'bundle.cjs');
    await run(alone, tool('esbuild'), file, '--bundle', '--platform=node', `--format=${format}`, `--outfile=${bundle}`);
    expect(await run(root, 'node', bundle)).toBe(format);
  });

  test('writes and reads under Jest without configuration, also with fake timers', async () => {
    const source = `
      jest.useFakeTimers();
      const { connect, FlotillaError } = require('flotilla-client');
      test('client', async () => {
        const store = connect(process.env.SERVER, { timeoutMs: 60000 });
        for (let n = 0; n < 40; n += 1) await store.set('jest', Uint8Array.of(n));
        expect([...(await store.get('jest')).value]).toEqual([39]);
        await expect(store.set('jest', '', { ifMatch: null })).rejects.toThrow(FlotillaError);
        await store.close();
      }, 60000);`;
    writeFileSync(join(alone, 'client.test.js'), source);
    expect(JSON.parse(await run(alone, tool('jest'), '--json'))).toMatchObject({ numPassedTests: 1 });
  });
});

describe.each(['flotilla-client', 'flotilla'])('%s', (name) => {
  const isClient = name === 'flotilla-client';
  const tarball = isClient ? tarballs.client : tarballs.flotilla;

  test('passes publint, and is not private', async () => {
    expect(await run(project, tool('publint'), '--strict', tarball)).toContain('All good');
    const manifest = readFileSync(join(project, 'node_modules', name, 'package.json'), 'utf8');
    expect(JSON.parse(manifest)).not.toHaveProperty('private');
  });

  test('has the right types in every mode of resolution', async () => {
    // `flotilla` claims only ES modules.
    const claims = isClient ? [] : ['--ignore-rules', 'cjs-resolves-to-esm'];
    expect(await run(project, tool('attw'), tarball, '--no-definitely-typed', ...claims)).toContain(
      'No problems found',
    );
  });

  test('has types that are compatible with those of the newest release, except for the deliberate breaks', () => {
    const changes = changesSinceRelease(name, join(project, 'node_modules', name));
    expect(changes.filter((change) => !deliberateBreaks.some((end) => change.endsWith(end)))).toEqual([]);
    // The full package has every export, so a break that it lacks no longer belongs in the list.
    if (!isClient)
      expect(deliberateBreaks.filter((end) => !changes.some((change) => change.endsWith(end)))).toEqual([]);
  });

  test('has a Level adapter that runs in an ESM bundle with the documented setting', async () => {
    const [, banner = ''] =
      /`(--banner:js=.*?)`/.exec(readFileSync(join(workingTree, 'docs/reference/client.md'), 'utf8')) ?? [];
    const file = program(join(project, 'level.mjs'), { FlotillaLevel: `${name}/level` }, writeAndReadLevel(name));
    const bundle = join(root, 'level.mjs');
    const flags = ['--bundle', '--platform=node', '--format=esm', banner.replaceAll('"', ''), `--outfile=${bundle}`];
    await run(project, tool('esbuild'), file, ...flags);
    expect(await run(root, 'node', bundle)).toBe(name);
  });
});

test.each([
  ['commonjs', 'node10', ['types.ts']],
  ['nodenext', 'nodenext', ['types.cts', 'types.mts']],
])('the adapters of both packages compile and load with module: %s', async (module, resolution, files) => {
  const source = `
    import session from 'express-session';
    import { rateLimit } from 'express-rate-limit';
    import Keyv from 'keyv';
    import * as full from 'flotilla';
    import * as fullKeyv from 'flotilla/keyv';
    import { connect, type Store } from 'flotilla-client';
    import { FlotillaRateLimitStore } from 'flotilla-client/express-rate-limit';
    import FlotillaSessionStore from 'flotilla-client/express-session';
    import { KeyvFlotilla } from 'flotilla-client/keyv';
    import { FlotillaLevel } from 'flotilla-client/level';
    const server = process.env.SERVER!;
    const store: Store = connect(server);
    session({ store: new FlotillaSessionStore(full.connect(server)), secret: 's', resave: false, saveUninitialized: false });
    rateLimit({ store: new FlotillaRateLimitStore(store) });
    const caches = [new KeyvFlotilla(server), new fullKeyv.KeyvFlotilla(server)].map((one) => new Keyv(one));
    console.log(caches.length, FlotillaLevel.name);
    // @ts-expect-error An address is not a number.
    export const mistyped = () => connect(7001);`;
  for (const file of files) writeFileSync(join(project, file), source);
  const options = ['--strict', '--types', 'node', '--lib', 'es2023', '--ignoreDeprecations', '6.0'];
  // TypeScript 7 is much faster, but lacks this resolution.
  const compiler = resolution === 'node10' ? 'typescript' : '@typescript/native';
  const tsc = join(workingTree, 'node_modules', compiler, 'lib/tsc.js');
  await run(project, 'node', tsc, ...options, '--module', module, '--moduleResolution', resolution, ...files);
  for (const file of files) expect(await run(project, 'node', file.replace(/ts$/, 'js'))).toBe('2 FlotillaLevel');
});

test.each(['cts', 'mts'])(
  'collections and queues compile and run in a .%s file, also on an embedded store',
  async (extension) => {
    const body = `
    for (const store of [connect(process.env.SERVER!).namespace('${extension}/'), await open() as unknown as Store]) {
      const users = collection(store, 'users', { schema: z.object({ at: z.date() }), indexes: { at: { fields: ['at'] } } });
      const mail = queue<string>(store, 'mail');
      await users.buildIndexes();
      await mail.add('ada');
      await new Promise((resolve) => {
        mail.work(({ data, commit }) => commit((tx) => users.in(tx).insert(data, { at: new Date(7) })).then(resolve));
      });
      console.log((await users.by('at').get(new Date(7)))?.value.at.getTime());
      await store.close();
    }`;
    const imports = { 'connect, type Store': 'flotilla-client', open: 'flotilla/embedded', z: 'zod' };
    const libraries = { collection: 'flotilla-client/collections', queue: 'flotilla-client/queue' };
    const file = program(join(project, `libraries.${extension}`), { ...imports, ...libraries }, body);
    const options = ['--strict', '--skipLibCheck', '--types', 'node', '--lib', 'es2023', '--module', 'nodenext'];
    await run(project, join(workingTree, 'node_modules/.bin/tsc'), ...options, file);
    expect(await run(project, 'node', file.replace(/ts$/, 'js'))).toBe('7\n7');
  },
);

test('every copy of the client recognizes the errors of all others', async () => {
  const body = `
    const require = createRequire(import.meta.url);
    const copies = [await import('flotilla'), await import('flotilla-client'), require('flotilla-client')];
    const errors = await Promise.all(copies.map(({ connect }) => connect(process.env.SERVER).get('').catch((e) => e)));
    const known = errors.flatMap((error) => copies.filter(({ FlotillaError }) => error instanceof FlotillaError));
    console.log(new Set(errors.map((error) => error.constructor)).size, known.length);`;
  const file = program(join(project, 'errors.mjs'), { createRequire: 'node:module' }, body);
  expect(await run(project, 'node', file)).toBe('3 9');
});

test('Jest loads the full package with the documented setting', async () => {
  const source = `
    test('full', async () => {
      jest.useFakeTimers();
      const { open } = await import('flotilla/embedded');
      const store = await open();
      try {
        await store.set('jest', 'full');
        expect((await store.get('jest')).text()).toBe('full');
      } finally {
        await store.close();
      }
    }, 100000);`;
  writeFileSync(join(project, 'full.test.js'), source);
  const report = await run(project, 'env', 'NODE_OPTIONS=--experimental-vm-modules', tool('jest'), '--json');
  expect(JSON.parse(report)).toMatchObject({ numPassedTests: 1 });
});
