/** Warns of options that a command line gives but the command does not use. An error would break working scripts. */
import type { Command, Option } from 'commander';
import { printWarning } from './terminal/report.ts';

/**
 * Applies one rule to this command and all below it. An option whose help says "repeatable" uses all of its values.
 * Any other uses the last, with a warning.
 */
export function warnOfRepeatedOptions(command: Command): void {
  for (const option of command.options.filter((one) => takesValue(one) && !isRepeatable(one))) {
    const values: (string | null)[] = [];
    command.on(`option:${option.name()}`, (value: string | null) => values.push(value));
    command.hook('preAction', () => warnOfEarlierValues(`--${option.name()}`, values));
  }
  command.commands.forEach(warnOfRepeatedOptions);
}

export function takesValue({ required, optional }: Option): boolean {
  return required || optional;
}

export function isRepeatable({ variadic, description }: Option): boolean {
  return variadic || /\brepeatable\b/.test(description);
}

/** A value is null if the option came without one. `condition` says when the option takes only one. */
export function warnOfEarlierValues(flag: string, values: readonly (string | null)[], condition = ''): void {
  const ignored = new Set(values.filter((value) => value !== null && value !== values.at(-1)));
  if (ignored.size === 0) return;
  const quoted = Array.from(ignored, (value) => JSON.stringify(value)).join(', ');
  printWarning(`only the last ${flag} is used${condition && ` ${condition}`}, not ${quoted}`);
}

/** Warns of each of these options that was given. `condition` completes "has no effect", as in "without --seed". */
export function warnOfNoEffect(command: Command, flags: readonly string[], condition: string): void {
  for (const option of command.options.filter(({ long = '' }) => flags.includes(long))) {
    if (command.getOptionValueSource(option.attributeName()) === 'cli') {
      printWarning(`--${option.name()} has no effect ${condition}`);
    }
  }
}
