/**
 * Parses a .env file. The format has no standard, and `parseEnv` and dotenv both skip bad lines, keep the last of two
 * equal names, and cut `pa#ss` short, all without an error. So `parseEnv` gets one value at a time, and only in the
 * forms that it reads whole.
 */
import { parseEnv } from 'node:util';
import { InputError, quoted, type InputPosition } from '../../../libraries/import-export/input-error.ts';
import { addMember, type DocumentMap } from './document.ts';

const ignoredLine = /[^\S\n]*(?:#[^\n]*)?(?:\n|$)/y;
const assignmentStart = /[^\S\n]*(?:export[ \t]+)?([\p{L}\p{M}\p{N}_.:/-]+)[ \t]*=([ \t]*)/uy;
const quotes = ['"', "'", '`'];

/** Variables such as `$HOME` are not expanded. Throws an `InputError`, which quotes no value. Line ends must be `\n`. */
export function parseEnvDocument(text: string): DocumentMap {
  const map: DocumentMap = { type: 'map', members: new Map() };
  let line = 1;
  for (let at = 0; at < text.length;) {
    const end = endOf(ignoredLine, text, at) ?? readAssignment(map, text, at, { line });
    for (; at < end; at += 1) if (text[at] === '\n') line += 1;
  }
  return map;
}

/** Returns the position after the assignment's last line. */
function readAssignment(map: DocumentMap, text: string, at: number, place: InputPosition): number {
  assignmentStart.lastIndex = at;
  const [start, name = '', gap = ''] = assignmentStart.exec(text) ?? [];
  if (start === undefined) {
    throw new InputError('Expected NAME=value. Begin a comment with #, and quote a value of several lines.', place);
  }
  const refuse = (problem: string): never => {
    throw new InputError(`The value of ${quoted(name)} ${problem}`, place);
  };
  const from = at + start.length;
  const written = quotes.includes(text.charAt(from)) ? quotedAt(text, from, refuse) : bareAt(text, from, gap, refuse);
  const end =
    endOf(ignoredLine, text, from + written.length) ??
    refuse('continues after its closing quote. Enclose all of it in quotes of another kind.');
  addMember(map, name, { value: { type: 'scalar', text: parseEnv(`V=${written}`)['V'] ?? '' }, place });
  return end;
}

function quotedAt(text: string, from: number, refuse: (problem: string) => never): string {
  const quote = text.charAt(from);
  const closing = text.indexOf(quote, from + 1);
  if (closing === -1) refuse('has no closing quote. Add it.');
  const written = text.slice(from, closing + 1);
  if (quote === '"' && /\\(?!n)/.test(written)) {
    refuse('has an escape other than \\n, which programs read differently. Write it unescaped, in single quotes.');
  }
  return written;
}

/** `gap` is the whitespace after the `=`. */
function bareAt(text: string, from: number, gap: string, refuse: (problem: string) => never): string {
  const rest = text.slice(from, endOf(/[^#\n]*/y, text, from));
  if (text[from + rest.length] === '#' && !/[ \t]/.test(rest.at(-1) ?? gap)) {
    refuse('has a # that only some programs take for a comment. Put the value in quotes, or a space before the #.');
  }
  return rest;
}

function endOf(pattern: RegExp, text: string, at: number): number | undefined {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : undefined;
}
