/** Helpers for the command line's messages. */
import { relative, resolve } from 'node:path';
import { redactTokens } from '../../api/tokens.ts';
import { escapeField } from './escape.ts';

export const usageExitCode = 2;

/** Prints one line per problem, and sets the exit code. */
export function reportProblems(problems: readonly string[]): void {
  for (const problem of problems) process.stderr.write(`flotilla: bad configuration: ${problem}\n`);
  process.exitCode = usageExitCode;
}

export function printWarning(message: string): void {
  process.stderr.write(`flotilla: warning: ${escapeField(redactTokens(message))}\n`);
}

/** The path relative to the working directory, or absolute if it is outside. */
export function shortPath(path: string): string {
  const fromHere = relative('', path);
  return fromHere.startsWith('..') ? resolve(path) : fromHere || '.';
}

/** For example `1 key` or `2,000 keys`. */
export function countOf(count: number, noun: string): string {
  return `${count.toLocaleString('en-US')} ${noun}${count === 1 ? '' : 's'}`;
}
