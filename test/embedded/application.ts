/** Runs application processes that import the built package by its name. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { readHost } from '../../src/embedded/rendezvous.ts';

export const root = fileURLToPath(new URL('../..', import.meta.url));

export interface Application {
  readonly child: ChildProcess;
  readonly printed: { stdout: string; stderr: string };
  readonly exited: Promise<{ code: unknown; stdout: string; stderr: string }>;
}

export interface Driven extends Application {
  /** The value of an expression on one line. An error ends the process. */
  ask(expression: string): Promise<unknown>;
  kill(signal?: NodeJS.Signals): Promise<void>;
}

interface Options {
  /** Shell commands that run first. */
  readonly setup?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** The folder of the package that `flotilla` names. */
  readonly cwd?: string;
  /** Replaces Node.js. */
  readonly runtime?: string;
}

export function scratchDirectory(): string {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'flotilla embedded ')));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** `code` is an ES module that can use `open` and `directory`. */
export function runModule(code: string, directory: string, options?: Options): Application {
  const head = `import { open } from 'flotilla/embedded'; const directory = ${JSON.stringify(directory)};`;
  return runNode(['--input-type=module', '-e', head + code], options);
}

/** Like `runModule`, and resolves once the code has run. The process stays until its input ends, and runs each line. */
export async function startModule(code: string, directory: string, options?: Options): Promise<Driven> {
  const serve = `
    console.log('started');
    for await (const line of (await import('node:readline')).createInterface({ input: process.stdin })) {
      const result = await eval('(async () => ' + line + ')()');
      console.log(JSON.stringify({ result }));
    }`;
  const application = runModule(`${code};${serve}`, directory, options);
  const { child, printed, exited } = application;
  const lines = createInterface({ input: child.stdout as Readable })[Symbol.asyncIterator]();
  const next = async (): Promise<string> => {
    const line = await lines.next();
    if (line.done === true) throw new Error(`the application has exited: ${printed.stderr}`);
    return line.value;
  };
  await next();
  return {
    ...application,
    async ask(expression) {
      child.stdin?.write(`${expression}\n`);
      return (JSON.parse(await next()) as { result: unknown }).result;
    },
    async kill(signal = 'SIGKILL') {
      child.kill(signal);
      await exited;
    },
  };
}

/** An application that has opened the directory as `store`, with `shared: true`. It has a variable `held` to spare. */
export function startShared(directory: string, options?: Options): Promise<Driven> {
  const code = 'const store = await open(directory, { shared: true, timeoutMs: 30000 }); let held';
  return startModule(code, directory, options);
}

/** Runs `script`, which is CommonJS, first in every thread of an application. */
export function preloading(script: string): NodeJS.ProcessEnv {
  const file = join(scratchDirectory(), 'preload.cjs');
  writeFileSync(file, script);
  return { NODE_OPTIONS: `--require ${JSON.stringify(file)}` };
}

/** Copies the built package, and returns its folder. The copy has a LevelDB of its own. */
export function installCopy(): string {
  const copy = scratchDirectory();
  mkdirSync(join(copy, 'node_modules'));
  const copied = ['package.json', 'dist', 'node_modules/classic-level'];
  const filter = (path: string): boolean => !path.endsWith('.d.ts');
  for (const path of copied) cpSync(join(root, path), join(copy, path), { recursive: true, filter });
  for (const path of readdirSync(join(root, 'node_modules')).map((name) => `node_modules/${name}`)) {
    if (!copied.includes(path)) symlinkSync(join(root, path), join(copy, path));
  }
  return copy;
}

/** The process id that the directory's last host has announced. */
export function hostPid(directory: string): number | undefined {
  return readHost(directory)?.pid;
}

export function runNode(words: readonly string[], options: Options = {}): Application {
  const { setup = '', env = {}, cwd = root, runtime = process.execPath } = options;
  const child = spawn('sh', ['-c', `${setup}\nexec "$@"`, 'sh', runtime, ...words], {
    cwd,
    env: { PATH: process.env['PATH'], ...env },
  });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
  }
  const exited = once(child, 'close').then(([code]: unknown[]) => ({ code, ...printed }));
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  return { child, printed, exited };
}
