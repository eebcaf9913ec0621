/**
 * Refuses a command line of which a part would be dropped, or that an unset shell variable has left incomplete. The
 * rules apply to all commands, so a command checks only what is particular to it.
 */
import type { Argument, Command, Option } from 'commander';

const acceptingEmpty = new WeakSet<Option | Argument>();
const emptyCause = 'is empty, perhaps because a variable is not set';

/** Applies the rules to this command and all below it. */
export function refuseDoubtfulInput(command: Command): void {
  for (const option of command.options) {
    const values: (string | null)[] = [];
    command.on(`option:${option.name()}`, (value: string | null) => values.push(value));
    command.hook('preAction', () => {
      if (takesValue(option)) checkValues(command, option, values);
    });
    if (option.negate) refuseWithOpposite(command, option);
  }
  if (command.commands.length === 0) command.hook('preAction', checkArguments);
  command.commands.forEach(refuseDoubtfulInput);
}

/** Exempts an option or argument for which the empty text has one sensible meaning. */
export function mayBeEmpty<Input extends Option | Argument>(input: Input): Input {
  acceptingEmpty.add(input);
  return input;
}

/** Refuses each of these options that was given. `condition` completes "has no effect", as in "without --seed". */
export function refuseUnused(command: Command, flags: readonly string[], condition: string): void {
  for (const option of command.options.filter(({ long = '' }) => flags.includes(long))) {
    if (command.getOptionValueSource(option.attributeName()) === 'cli') {
      command.error(`flotilla: --${option.name()} has no effect ${condition}. Omit it.`);
    }
  }
}

/** `remedy` says what to write after the `--`, and what the command does without it. */
export function refuseTrailingDashes(command: Command, remedy: string): void {
  if (process.argv.indexOf('--') === process.argv.length - 1) {
    command.error(`flotilla: nothing follows the --, perhaps because a variable is not set. ${remedy}`);
  }
}

/** A value is null if the option came without one. */
function checkValues(command: Command, option: Option, values: readonly (string | null)[]): void {
  const flag = `--${option.name()}`;
  if (values.includes('') && !acceptingEmpty.has(option)) {
    command.error(`flotilla: ${flag} ${emptyCause}. Give it a value${option.mandatory ? '' : ', or omit it'}.`);
  }
  // Without quotes, an unset variable turns the next option into the value, even if that is --dry-run.
  const swallowed = values.find((value) => isOptionOf(command, value) && !process.argv.includes(`${flag}=${value}`));
  if (swallowed !== undefined) {
    command.error(
      `flotilla: ${flag} needs a value, but is followed by the option ${swallowed}. ` +
        `If that is its value, write ${flag}=${swallowed}`,
    );
  }
  const distinct = Array.from(new Set(values), (value) => (value === null ? 'none' : JSON.stringify(value)));
  if (distinct.length > 1 && !isRepeatable(option)) {
    const list = `${distinct.slice(0, -1).join(', ')} and ${distinct.at(-1)}`;
    command.error(`flotilla: ${flag} takes one value, but got ${list}. Pass it once.`);
  }
}

function isOptionOf({ options }: Command, word: string | null): boolean {
  const name = word?.split('=')[0];
  return name !== undefined && options.some(({ long, short }) => name === long || name === short);
}

function refuseWithOpposite(command: Command, negation: Option): void {
  const names = [negation.name().replace(/^no-/, ''), negation.name()];
  const given = new Set<string>();
  for (const name of names) command.on(`option:${name}`, () => given.add(name));
  command.hook('preAction', () => {
    if (given.size > 1) command.error(`flotilla: use either --${names.join(' or --')}, not both`);
  });
}

function checkArguments(command: Command): void {
  for (const [at, argument] of command.registeredArguments.entries()) {
    const words = command.args.slice(at, argument.variadic ? undefined : at + 1);
    if (!words.includes('') || acceptingEmpty.has(argument)) continue;
    const remedy = argument.required ? 'Give it a value.' : 'Give it a value, or omit it.';
    command.error(`flotilla: the argument <${argument.name()}> ${emptyCause}. ${remedy}`);
  }
}

export function takesValue({ required, optional }: Option): boolean {
  return required || optional;
}

/** An option whose help says "repeatable" uses all of its values. */
export function isRepeatable({ variadic, description }: Option): boolean {
  return variadic || /\brepeatable\b/.test(description);
}
