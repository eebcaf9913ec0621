/** Runs application processes that import the built package by its name. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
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

/** The process id that the directory's last host has announced. */
export function hostPid(directory: string): number | undefined {
  return readHost(directory)?.pid;
}

export function runNode(words: readonly string[], { setup = '', env = {} }: Options = {}): Application {
  const child = spawn('sh', ['-c', `${setup}\nexec "$@"`, 'sh', process.execPath, ...words], {
    cwd: root,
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
