/** Every command has a group and an example in its help, and every example parses. No example is run. */
import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { helpGroups } from '../../src/cli/help.ts';
import { buildProgram } from '../../src/cli/program.ts';

const newProgram = (): Command => buildProgram(() => Promise.resolve());
const where = 'helpGroups in src/cli/help.ts';

function leaves(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leaves);
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

function helpOf(command: Command): string {
  let text = '';
  command.configureOutput({ writeOut: (part) => (text += part) }).outputHelp();
  return text;
}

/** The arguments of each call of `flotilla` in a shell line. */
function callsIn(example: string): string[][] {
  const calls = example.matchAll(/(?:^|\| |\$\()flotilla((?: (?:'[^']*'|"[^"]*"|[^\s|<>)]+))+)/g);
  return Array.from(calls, ([, words = '']) =>
    Array.from(words.matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g), (match) => match[1] ?? match[2] ?? match[3]!),
  );
}

/** The command that these arguments would run, or the usage error. */
async function parsed(words: readonly string[]): Promise<string> {
  const program = newProgram().hook('preAction', (_, command) => {
    throw new Error(pathOf(command));
  });
  return program.parseAsync(words, { from: 'user' }).then(
    () => 'no command',
    (error: unknown) => (error as Error).message,
  );
}

it('lists every command under a task', () => {
  const program = newProgram();
  const ungrouped = program.commands.filter((command) => command.helpGroup() === '').map((one) => one.name());
  expect(ungrouped, `Add each of these commands, with an example, to a group of ${where}`).toEqual([]);
  const headings = helpOf(program).match(/^[\w ]+(?=:$)/gm);
  expect(headings).toEqual(['Options', ...Object.keys(helpGroups)]);
});

it('names only commands that exist, each once', () => {
  const names = newProgram().commands.map((command) => command.name());
  const listed = Object.values(helpGroups).flatMap((commands) => Object.keys(commands));
  const stale = listed.filter((name, at) => !names.includes(name) || listed.indexOf(name) !== at);
  expect(stale, `Remove these from ${where}`).toEqual([]);
});

it.each(leaves(newProgram()).map((command) => [pathOf(command), command] as const))(
  '%s has examples that parse',
  async (path, command) => {
    const examples = helpOf(command).split('\nExamples:\n')[1]?.trim().split(/\n +/) ?? [];
    expect(examples, `Add an example such as '${path} …' under '${path.split(' ')[1]}' to ${where}`).not.toEqual([]);
    for (const example of examples) {
      const results = await Promise.all(callsIn(example).map(parsed));
      const message = `Correct the example "${example}" in ${where}`;
      expect(results, message).toContain(path);
      expect(results, message).toEqual(results.map(() => expect.stringMatching(/^flotilla /) as string));
    }
  },
);

it('gives a key command the same options and help when the other commands are omitted', () => {
  const whole = newProgram();
  const omitting = whole.commands.flatMap((command) => {
    const { commands } = buildProgram(() => Promise.resolve(), command.name());
    if (commands.length === whole.commands.length) return [];
    expect(helpOf(commands.find((one) => one.name() === command.name())!)).toBe(helpOf(command));
    return command.name();
  });
  expect(omitting).toContain('get');
});
