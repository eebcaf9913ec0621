/** Finds the value of `flotilla put`. The argument `-` names standard input, but a script's variable may hold it too. */
import { fstatSync, readFileSync } from 'node:fs';
import { buffer as readAll } from 'node:stream/consumers';
import { invalidArgument } from '../../client/flotilla-error.ts';

export interface ValueFlags {
  readonly literal?: boolean;
  readonly stdin?: boolean;
}

export async function readValue(argument: string, { literal = false, stdin = false }: ValueFlags): Promise<Buffer> {
  if (argument !== '-' || literal) return Buffer.from(argument);
  const stats = fstatSync(0);
  // For these, Node.js provides an empty stream, which would erase the value.
  if (stats.isDirectory() || stats.isBlockDevice()) {
    throw invalidArgument('Standard input is a directory or a block device. Use a file or a pipe.');
  }
  const doubt = stdin ? undefined : reasonToDoubtDash();
  if (doubt === undefined) return readAll(process.stdin);
  throw invalidArgument(
    `The value is "-", but ${doubt}. Pass --literal to store that text, or --stdin to store standard input.`,
  );
}

/** It reads nothing, so a loop that shares the input keeps its remaining rows. */
function reasonToDoubtDash(): string | undefined {
  if (process.argv.includes('--')) return 'it follows --';
  if (fstatSync(0).isCharacterDevice() && !process.stdin.isTTY) return 'there is no standard input';
  return inputOffset() > 0 ? 'a part of standard input has been read already' : undefined;
}

/** From proc_pid_fdinfo(5). It is 0 for a pipe, and on systems other than Linux. */
function inputOffset(): number {
  try {
    return Number(/^pos:\s*(\d+)/.exec(readFileSync('/proc/self/fdinfo/0', 'utf8'))?.[1] ?? 0);
  } catch {
    return 0;
  }
}
