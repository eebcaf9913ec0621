/** Makes a command fail with one line if its output is cut short. `start` and `dev` use `base/output.ts` instead. */
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { getSystemErrorMap } from 'node:util';
import { asError, errorMessage } from '../../base/errors.ts';
import { escapeField } from './escape.ts';

/** Ends the command, once its `finally` blocks have released what it holds. */
export class WriteFailure extends Error {
  override readonly name = 'WriteFailure';

  constructor(target: string, cause: unknown) {
    const reason = getSystemErrorMap().get((cause as NodeJS.ErrnoException).errno ?? 0)?.[1] ?? errorMessage(cause);
    super(`cannot write ${target}: ${reason}`, { cause });
  }
}

/** `dev` is not bundled, so it has a copy of the class that `instanceof` would miss. */
export function isWriteFailure(error: unknown): error is WriteFailure {
  return error instanceof Error && error.name === 'WriteFailure';
}

export function exitForWriteFailure({ message }: WriteFailure): never {
  process.stderr.write(`flotilla: ${escapeField(message)}\n`);
  process.exit(1);
}

/** Turns an error of `write` into a `WriteFailure`. */
export function writingFile(path: string, write: (path: string) => void): void {
  try {
    write(path);
  } catch (error) {
    throw new WriteFailure(path, error);
  }
}

/** The errors that `writeStdout` has passed to its caller. A stream calls back before it emits the error. */
const passedOn = new WeakSet<Error>();

/** Resolves to false if the reader has gone, as with `| head`. Any other error is a `WriteFailure`. */
export function writeStdout(chunk: string | Uint8Array): Promise<boolean> {
  return new Promise((resolve, reject) => {
    process.stdout.write(chunk, (error) => {
      if (error === undefined || error === null) return resolve(true);
      if (isBrokenPipe(error)) return resolve(false);
      passedOn.add(error);
      reject(new WriteFailure('to standard output', error));
    });
  });
}

/** Call it before the first write. It covers direct writes to the streams too, such as the help. */
export function checkStandardStreams(): void {
  completeShortWrites(process.stdout, 1);
  completeShortWrites(process.stderr, 2);
  process.stdout.on('error', (error: Error) => {
    if (!isBrokenPipe(error) && !passedOn.has(error))
      exitForWriteFailure(new WriteFailure('to standard output', error));
  });
  // A lost notice is no reason to abandon the work, and only the exit code can report it.
  let hasLostNotice = false;
  process.stderr.on('error', (error: Error) => (hasLostNotice ||= !isBrokenPipe(error)));
  process.on('exit', (exitCode) => {
    if (exitCode === 0 && hasLostNotice) process.exitCode = 1;
  });
}

/**
 * For a file, Node.js calls write(2) once and ignores how much was written. For a block device it discards the data.
 * `writeFileSync` continues with the rest, and so gets the error.
 */
function completeShortWrites(stream: Writable, descriptor: number): void {
  if (stream instanceof Socket) return;
  stream._write = (chunk: Buffer, _encoding, done) => {
    try {
      writeFileSync(descriptor, chunk);
    } catch (error) {
      return done(asError(error));
    }
    done();
  };
}

function isBrokenPipe({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EPIPE';
}
