/**
 * Node.js reads arguments and variables as UTF-8, and replaces other bytes with U+FFFD, so two different keys could
 * become one. A U+FFFD that was typed looks the same, and is refused too.
 */
import type { Command } from 'commander';
import { escapeField } from './escape.ts';
import { printWarning } from './report.ts';

const replacement = '\ufffd';
const problem =
  'contains U+FFFD, which may have replaced bytes that are not UTF-8. Convert it, for example with iconv.';

const nodeCommands = ['start', 'dev', 'config'];
const settingAdvice = 'If a setting really has that character, write it as \\ufffd in a configuration file.';
const keyAdvice = 'To use such bytes, give "txn" a keyBase64 or valueBase64, or pipe a value to "put KEY -".';

/** Refuses an argument or a `FLOTILLA_` variable that may have changed. */
export function checkEncoding(command: Command, words: readonly string[]): void {
  const refuse = (subject: string): never =>
    command.error(
      `flotilla: ${subject} ${problem} ${nodeCommands.includes(command.name()) ? settingAdvice : keyAdvice}`,
    );
  const word = words.find((one) => one.includes(replacement));
  if (word !== undefined) refuse(`the argument "${escapeField(word)}"`);
  for (const [name, value] of Object.entries(process.env)) {
    if (value?.includes(replacement) !== true) continue;
    // `watch` describes an event to its command in these, and that command may be Flotilla again.
    if (name.startsWith('FLOTILLA_EVENT_')) continue;
    if (name.startsWith('FLOTILLA_')) refuse(`the variable ${name}`);
    // `lock` and `env` pass all variables on, but their command may never read this one.
    if (command.name() === 'lock' || (command.name() === 'env' && command.args.length > 1))
      printWarning(`the variable ${name} ${problem}`);
  }
}
