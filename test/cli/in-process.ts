/**
 * Runs a command in the test's process, which saves the start of Node.js and of the program. Use `program.ts` for
 * terminals, signals and commands that keep running, and to show that a command works in the bundle and exits.
 */
import { Readable, Writable } from 'node:stream';
import { vi } from 'vitest';
import { runCommandLine } from '../../src/cli/program.ts';
import { program, type Finished, type StartOptions } from './program.ts';

type InProcessOptions = Pick<StartOptions, 'environment' | 'cwd' | 'input'>;

let previous: Promise<unknown> = Promise.resolve();

/** Concurrent calls take turns, because each borrows the streams, variables and working directory of the process. */
export function runInProcess(words: readonly string[], options: InProcessOptions = {}): Promise<Finished> {
  const finished = previous.then(() => runAlone(words, options));
  previous = finished.catch(() => undefined);
  return finished;
}

async function runAlone(words: readonly string[], options: InProcessOptions): Promise<Finished> {
  const { argv, exitCode } = process;
  const cwd = process.cwd();
  const streams = {
    stdin: Readable.from([Buffer.from(options.input ?? '')], { objectMode: false }),
    stdout: recorder(),
    stderr: recorder(),
  };
  const spies = (['stdin', 'stdout', 'stderr'] as const).map((name) =>
    vi.spyOn(process, name, 'get').mockReturnValue(streams[name] as never),
  );
  try {
    for (const name of Object.keys(process.env)) if (name.startsWith('FLOTILLA_')) vi.stubEnv(name, undefined);
    for (const [name, value] of Object.entries(options.environment ?? {})) vi.stubEnv(name, value);
    process.chdir(options.cwd ?? cwd);
    Object.assign(process, { argv: [process.execPath, program, ...words], exitCode: 0 });
    await runCommandLine(words, () => Promise.reject(new Error('a node needs a process of its own')));
    return { code: Number(process.exitCode), stdout: streams.stdout.text(), stderr: streams.stderr.text() };
  } finally {
    Object.assign(process, { argv, exitCode });
    process.chdir(cwd);
    vi.unstubAllEnvs();
    for (const spy of spies) spy.mockRestore();
  }
}

function recorder(): Writable & { text(): string } {
  const chunks: Buffer[] = [];
  const stream = new Writable({
    write(chunk: Buffer, _encoding, done) {
      chunks.push(Buffer.from(chunk));
      done();
    },
  });
  return Object.assign(stream, { text: () => Buffer.concat(chunks).toString() });
}
