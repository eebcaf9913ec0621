/** Runs the built program, as a user would. */
import { spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const launcher = fileURLToPath(new URL('../../src/flotilla.js', import.meta.url));
export const program = fileURLToPath(new URL('../../dist/flotilla.js', import.meta.url));
const tools = fileURLToPath(new URL('../tools/main.ts', import.meta.url));

export interface Finished {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Running {
  readonly child: ChildProcess;
  readonly finished: Promise<Finished>;
  stdout(): string;
  stderr(): string;
  /** Resolves with the first match in stdout. Rejects if the program exits without one. */
  prints(pattern: RegExp): Promise<RegExpExecArray>;
}

export interface StartOptions {
  readonly environment?: Readonly<Record<string, string>>;
  /** Default: the built program. */
  readonly script?: string;
  readonly cwd?: string;
  /** Sent to standard input. */
  readonly input?: string | Uint8Array;
  /** Leaves standard input open, in place of `input`. */
  readonly interactive?: boolean;
  /** Without the controlling terminal of the tests. */
  readonly detached?: boolean;
}

export function start(words: readonly string[], options: StartOptions = {}): Running {
  // Node.js parses the extra certificates at every start, which can take a quarter of a command's time.
  const own = Object.entries(process.env).filter(([name]) => !/^(FLOTILLA_|NODE_EXTRA_CA_CERTS$)/.test(name));
  const child = spawn(process.execPath, [options.script ?? program, ...words], {
    env: { ...Object.fromEntries(own), ...options.environment },
    stdio: ['pipe', 'pipe', 'pipe'],
    detached: options.detached === true,
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  // The program may end without reading it.
  child.stdin.on('error', () => undefined);
  if (options.interactive !== true) child.stdin.end(options.input);
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => (stdout += chunk));
  child.stderr.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  const finished = new Promise<Finished>((resolve) => {
    child.on('close', (code) => resolve({ code, stdout, stderr }));
  });
  const prints = (pattern: RegExp): Promise<RegExpExecArray> =>
    new Promise((resolve, reject) => {
      const look = (): void => {
        const match = pattern.exec(stdout);
        if (match !== null) resolve(match);
      };
      look();
      child.stdout.on('data', look);
      void finished.then(() => reject(new Error(`ended without printing ${String(pattern)}:\n${stdout}\n${stderr}`)));
    });
  return { child, finished, stdout: () => stdout, stderr: () => stderr, prints };
}

export function run(words: readonly string[], options: StartOptions = {}): Promise<Finished> {
  return start(words, options).finished;
}

/** Runs `sim`, `mutants`, `chaos` or `check-history`, as `npm run` does. */
export function runTool(words: readonly string[], options: StartOptions = {}): Promise<Finished> {
  return run(words, { ...options, script: tools });
}

/** The program's messages for the user, without the logs. */
export function said(stderr: string): string[] {
  return stderr.split('\n').filter((line) => line !== '' && !line.startsWith('{'));
}
