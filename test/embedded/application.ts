/** Runs application processes that import the built package by its name. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';

export const root = fileURLToPath(new URL('../..', import.meta.url));

export interface Application {
  readonly child: ChildProcess;
  readonly printed: { stdout: string; stderr: string };
  readonly exited: Promise<{ code: unknown; stdout: string; stderr: string }>;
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
