/**
 * Node.js reads arguments and variables as UTF-8, and replaces other bytes with U+FFFD, so two different keys could
 * become one. Only the original bytes tell that from a U+FFFD that was typed.
 */
import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { escapeField } from './escape.ts';
import { printWarning } from './report.ts';

const replacement = '\ufffd';

/** These only warn, as for a configuration file: a node whose data is under a replaced name must still start. */
const nodeCommands = ['start', 'dev', 'config'];

/** Refuses an argument that may have changed, and warns of such a variable. */
export function checkEncoding(command: Command, words: readonly string[]): void {
  for (const word of words.filter((each) => each.includes(replacement))) {
    const originals = originalsOf(word, 'cmdline');
    if (isExact(originals)) continue;
    if (nodeCommands.includes(command.name())) warn(`the argument "${word}"`);
    else refuse(command, word, originals);
  }
  for (const [name, value = ''] of Object.entries(process.env)) {
    // `lock` passes all variables on to its command.
    const isUsed = name.startsWith('FLOTILLA_') || command.name() === 'lock';
    if (!isUsed || !value.includes(replacement)) continue;
    if (!isExact(originalsOf(`${name}=${value}`, 'environ'))) warn(`the variable ${name}`);
  }
}

/** npm, pnpm and Yarn run on Node.js too, so the bytes that they pass on are already replaced. */
function isExact(originals: readonly Buffer[]): boolean {
  const isFromPackageManager = process.env['npm_execpath'] !== undefined;
  return !isFromPackageManager && originals.length > 0 && originals.every((bytes) => isUtf8(bytes));
}

/** The entries of the file that are read as `text`. Only Linux has these files. */
function originalsOf(text: string, file: 'cmdline' | 'environ'): Buffer[] {
  try {
    const entries = readFileSync(`/proc/self/${file}`, 'latin1').split('\0');
    return entries.map((entry) => Buffer.from(entry, 'latin1')).filter((bytes) => bytes.toString() === text);
  } catch {
    return [];
  }
}

function refuse(command: Command, word: string, originals: readonly Buffer[]): never {
  const invalid = originals.find((bytes) => !isUtf8(bytes));
  const problem =
    invalid === undefined ? 'contains U+FFFD, which may have replaced bytes that are not UTF-8' : 'is not UTF-8';
  command.error(
    `flotilla: the argument "${escapeField(invalid ?? word)}" ${problem}. Convert it, for example with iconv. ` +
      'To store other bytes, pipe a value to "put KEY -", or give "txn" a keyBase64.',
  );
}

function warn(subject: string): void {
  printWarning(
    `${subject} contains U+FFFD. Unless you typed that character, it has replaced bytes that are not UTF-8: ` +
      'convert them, and repeat the command.',
  );
}
