/** The launcher builds once, and only when there is something to build. Run on a tiny project of its own. */
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { nodeEnvironment, nodeFlags } from '../../src/testing/node-process.ts';
import { launcher, run, type Finished } from './program.ts';

const repository = fileURLToPath(new URL('../..', import.meta.url));
let project: string;

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), 'flotilla-launcher-'));
  mkdirSync(join(project, 'src'));
  copyFileSync(launcher, join(project, 'src', 'flotilla.js'));
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }');
  // A minimal library, because the DOM's would take longer to check than everything else here.
  const libraries = { lib: ['es2023'], types: [], skipLibCheck: true };
  const compilerOptions = { outDir: 'dist', rootDir: 'src', module: 'nodenext', target: 'es2023', ...libraries };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['src/**/*.ts'] }));
  mkdirSync(join(project, 'node_modules', '@typescript/native', 'lib'), { recursive: true });
  writeFileSync(join(project, 'node_modules', '@typescript/native', 'package.json'), '{}');
  writeFileSync(join(project, 'node_modules', '@typescript/native', 'lib', 'tsc.js'), compilerStandIn);
  source('main.ts', program('one'));
});
afterEach(() => {
  rmSync(project, { recursive: true });
});

/** Takes the real compiler's arguments, and quickly "compiles" sources that are already JavaScript. */
const compilerStandIn = `
  const { cpSync, readFileSync } = require('node:fs');
  const [, , project, root, outDirectory, directory] = process.argv;
  if (project !== '-p' || outDirectory !== '--outDir') process.exit(9);
  if (readFileSync(root + '/src/main.ts', 'utf8').includes('broken')) {
    console.log('src/main.ts(1,7): error TS2322');
    process.exit(2);
  }
  cpSync(root + '/src/main.ts', directory + '/main.js');
`;

const program = (answer: string): string =>
  `process.stdout.write(${JSON.stringify(answer)} + process.argv.slice(2).join());\n`;

function source(name: string, content: string): void {
  writeFileSync(join(project, 'src', name), content);
}

function launch(): Promise<Finished> {
  return run(['a', 'b'], { script: join(project, 'src', 'flotilla.js') });
}

const built = (answer: string): Finished => ({ code: 0, stdout: `${answer}a,b`, stderr: 'building...\n' });
const notBuilt = (answer: string): Finished => ({ ...built(answer), stderr: '' });

describe('the launcher', () => {
  it('builds at the first start, not at the second, and again after a change', async () => {
    expect(await launch()).toEqual(built('one'));
    expect(await launch()).toEqual(notBuilt('one'));
    source('main.ts', program('two'));
    expect(await launch()).toEqual(built('two'));
    expect(readdirSync(project).toSorted()).toEqual(['dist', 'node_modules', 'package.json', 'src', 'tsconfig.json']);
  });

  it('builds with the real compiler', async () => {
    rmSync(join(project, 'node_modules'), { recursive: true });
    symlinkSync(join(repository, 'node_modules'), join(project, 'node_modules'));
    source('main.ts', `declare const process: any;\n${program('typed')}`);
    expect(await launch()).toEqual(built('typed'));
    expect(await launch()).toEqual(notBuilt('typed'));
    rmSync(join(project, 'node_modules'));
  });

  it('prefers the bundle, and rebuilds it after the source or the bundler changes', async () => {
    mkdirSync(join(project, 'config', 'build'), { recursive: true });
    const bundler = join(project, 'config', 'build', 'bundle.js');
    const bundles = (prefix: string): string => `
      import { readFileSync, writeFileSync } from 'node:fs';
      const directory = process.argv[2];
      const program = readFileSync(directory + '/main.js', 'utf8');
      writeFileSync(directory + '/flotilla.js', \`process.stdout.write('${prefix}');\n\` + program);
    `;
    writeFileSync(bundler, bundles('bundled '));
    expect(await launch()).toEqual(built('bundled one'));
    expect(await launch()).toEqual(notBuilt('bundled one'));
    source('main.ts', program('two'));
    expect(await launch()).toEqual(built('bundled two'));
    writeFileSync(bundler, bundles('otherwise '));
    expect(await launch()).toEqual(built('otherwise two'));
    expect(await launch()).toEqual(notBuilt('otherwise two'));
    mkdirSync(join(project, 'src', 'console'));
    for (const name of ['route.ts', 'main.tsx', 'base.css']) {
      source(`console/${name}`, '');
      expect(await launch()).toEqual(built('otherwise two'));
      expect(await launch()).toEqual(notBuilt('otherwise two'));
    }
    // Compiled without bundling, so the bundle is stale.
    const later = new Date(Date.now() + 5000);
    utimesSync(join(project, 'src', 'main.ts'), later, later);
    utimesSync(join(project, 'dist', 'main.js'), later, later);
    expect((await launch()).stderr).toBe('building...\n');
  });

  it('keeps the working program when a new one does not compile', async () => {
    await launch();
    source('main.ts', 'broken');
    const failed = await launch();
    expect(failed).toMatchObject({ code: 1, stdout: '' });
    expect(failed.stderr).toContain('src/main.ts(1,7): error TS2322');
    const past = new Date(0);
    utimesSync(join(project, 'src', 'main.ts'), past, past);
    expect(await launch()).toEqual(notBuilt('one'));
  });

  it('gives each of two concurrent starts a complete program', async () => {
    const both = await Promise.all([launch(), launch()]);
    expect(both.map(({ code, stdout }) => ({ code, stdout }))).toEqual([
      { code: 0, stdout: 'onea,b' },
      { code: 0, stdout: 'onea,b' },
    ]);
    expect(await launch()).toEqual(notBuilt('one'));
  });

  it('starts a published program, without sources or compiler', async () => {
    await launch();
    rmSync(join(project, 'src', 'main.ts'));
    expect(await launch()).toEqual(notBuilt('one'));
    source('main.ts', program('newer'));
    rmSync(join(project, 'node_modules'), { recursive: true });
    expect(await launch()).toEqual(notBuilt('one'));
  });

  it('says what to do when there is neither a program nor a compiler', async () => {
    rmSync(join(project, 'node_modules'), { recursive: true });
    expect(await launch()).toEqual({
      code: 1,
      stdout: '',
      stderr: 'flotilla: dist/ is missing and TypeScript is not installed: run "npm ci" first\n',
    });
    expect(existsSync(join(project, 'dist'))).toBe(false);
  });
});

describe('the compile cache', () => {
  /** Runs a program that prints the directory of its cache. `preload` runs before the launcher. */
  function cacheDirectory(preload = ''): string {
    const { NODE_COMPILE_CACHE: _, ...env } = process.env;
    const words = ['--import', `data:text/javascript,${preload}`, join(project, 'src', 'flotilla.js')];
    const { status, stdout } = spawnSync(process.execPath, words, { env, encoding: 'utf8' });
    expect(status).toBe(0);
    return stdout;
  }
  beforeEach(() => {
    source('main.ts', `process.stdout.write(process.getBuiltinModule('module').getCompileCacheDir() ?? 'none');\n`);
  });

  it('is beside the program, and separate for each binary of Node.js', () => {
    const own = cacheDirectory();
    expect(own).toContain(join(project, 'dist', 'cache'));
    expect(readdirSync(own)).toHaveLength(1);
    expect(cacheDirectory()).toBe(own);
    const other = cacheDirectory('process.execPath = process.argv[1]');
    expect(other).toContain(join(project, 'dist', 'cache'));
    expect(other).not.toBe(own);
  });

  it("is not created in another user's package", () => {
    expect(cacheDirectory('process.geteuid = () => 54321')).toBe('none');
    expect(existsSync(join(project, 'dist', 'cache'))).toBe(false);
  });

  it('is not needed', () => {
    mkdirSync(join(project, 'dist'));
    writeFileSync(join(project, 'dist', 'cache'), 'not a folder');
    writeFileSync(join(project, 'dist', 'main.js'), readFileSync(join(project, 'src', 'main.ts')));
    rmSync(join(project, 'node_modules'), { recursive: true });
    expect(cacheDirectory()).toBe('none');
  });
});

it('started by itself, it gives Node the flags and variables with which nodes run', () => {
  chmodSync(join(project, 'src', 'flotilla.js'), 0o755);
  const names = JSON.stringify(Object.keys(nodeEnvironment));
  const said = `[process.execArgv, Object.fromEntries(${names}.map((name) => [name, process.env[name]]))]`;
  source('main.ts', `process.stdout.write(JSON.stringify(${said}));\n`);
  const { stdout, status } = spawnSync(join(project, 'src', 'flotilla.js'), { encoding: 'utf8' });
  expect([status, JSON.parse(stdout)]).toEqual([0, [nodeFlags, nodeEnvironment]]);
});

it('starts with a POSIX shell alone, through a symbolic link, and passes arguments unchanged', () => {
  // BusyBox has `sh`, but its `env` does not know -S.
  expect(readFileSync(launcher, 'utf8')).toMatch(/^#!\/usr\/bin\/env sh\n/);
  const link = join(project, 'a link');
  symlinkSync(join(project, 'src', 'flotilla.js'), link);
  const finished = spawnSync(link, ['a b', '$HOME', '*'], { encoding: 'utf8' });
  expect(finished).toMatchObject({ status: 0, stdout: 'onea b,$HOME,*', stderr: 'building...\n' });
});

it.each([['--version'], ['-v']])('the program prints its version: %s', async (flag) => {
  const { version } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8')) as { version: string };
  expect(await run([flag])).toEqual({ code: 0, stdout: `${version}\n`, stderr: '' });
});
