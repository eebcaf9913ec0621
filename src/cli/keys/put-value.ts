/** Finds the value of `flotilla put`. The argument `-` names standard input, but a script's variable may hold it too. */
import { fstatSync } from 'node:fs';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { isInputShared } from './shared-input.ts';

export interface ValueFlags {
  readonly literal?: boolean;
  readonly stdin?: boolean;
}

/** The largest value that a cluster can be configured for. */
const valueMebibytesMax = 64;

export async function readValue(argument: string, { literal = false, stdin = false }: ValueFlags): Promise<Buffer> {
  if (argument !== '-' || literal) return Buffer.from(argument);
  const stats = fstatSync(0);
  // For these, Node.js provides an empty stream, which would erase the value.
  if (stats.isDirectory() || stats.isBlockDevice()) {
    throw invalidArgument('Standard input is a directory or a block device. Use a file or a pipe.');
  }
  const doubt = stdin ? undefined : reasonToDoubtDash();
  if (doubt === undefined) return readInput();
  throw invalidArgument(
    `The value is "-", but ${doubt}. Pass --literal to store that text, or --stdin to store standard input.`,
  );
}

/** It reads nothing, so a loop that shares the input keeps its remaining rows. */
function reasonToDoubtDash(): string | undefined {
  if (process.argv.includes('--')) return 'it follows --';
  if (process.stdin.isTTY) return undefined;
  if (fstatSync(0).isCharacterDevice()) return 'there is no standard input';
  return isInputShared() ? 'the calling script shares standard input, as in a "while read" loop' : undefined;
}

async function readInput(): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > valueMebibytesMax * 1024 * 1024) {
      throw invalidArgument(`The value is larger than ${valueMebibytesMax} MiB, which no cluster accepts. Split it.`);
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
