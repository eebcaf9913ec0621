/** Durations that a flag refuses, because the user probably meant something else, and the flags' defaults. */
import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { buildProgram } from '../../src/cli/program.ts';

it.each([
  ['backup', '--keep', '30'],
  ['backup', '--keep', '1.5'],
  ['queue add', '--delay', '14:00:00'],
])('%s refuses %s %s', (words, flag, text) => {
  let command: Command | undefined = buildProgram(() => Promise.resolve());
  for (const word of words.split(' ')) command = command?.commands.find((one) => one.name() === word);
  const option = command?.options.find(({ long }) => long === flag);
  expect(() => option?.parseArg?.(text, undefined)).toThrow(/^Expected/);
});

it('every command uses the defaults that its help shows', () => {
  const commands = [buildProgram(() => Promise.resolve())];
  for (const command of commands) {
    commands.push(...command.commands);
    for (const option of command.options.filter(({ defaultValue }) => defaultValue !== undefined)) {
      expect(command.getOptionValue(option.attributeName()), `${command.name()} ${option.flags}`).toEqual(
        option.defaultValue,
      );
    }
  }
});
