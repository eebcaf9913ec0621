/** The durations that a flag takes, those that it refuses because they may mean something else, and its default. */
import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { buildProgram } from '../../src/cli/program.ts';
import { buildProgram as buildTools } from '../tools/program.ts';

const programs = [buildProgram(() => Promise.resolve()), buildTools()];

function parse(words: string, flag: string, text: string): unknown {
  let found: readonly Command[] = programs;
  for (const word of words.split(' '))
    found = found.flatMap(({ commands }) => commands.filter((one) => one.name() === word));
  return found[0]?.options.find(({ long }) => long === flag)?.parseArg?.(text, undefined);
}

it.each([
  ['get', '--timeout', '1.5', 1500],
  ['get', '--timeout', '1M', 60_000],
  ['get', '--timeout', '1s500ms', 1500],
  ['sim', '--minutes', '30', 30],
  ['sim', '--minutes', '2h', 120],
  ['sim', '--seconds', '2m', 120],
  ['chaos', '--minutes', '1h30m', 90],
  ['check-history', '--seconds', '500ms', 0.5],
  ['cert renew', '--days', '52w', 364],
])('%s takes %s %s', (words, flag, text, value) => {
  expect(parse(words, flag, text)).toBe(value);
});

it('a flag that counts whole units says why it refuses a duration', () => {
  expect(() => parse('chaos', '--minutes', '90s')).toThrow('Expected a whole number above 0: that is 1.5 minutes.');
  expect(() => parse('init', '--days', '2y')).toThrow('months and years vary in length');
});

it.each([
  ['get', '--timeout', '0.5ms'],
  ['get', '--timeout', '61s'],
  ['backup', '--keep', '30'],
  ['backup', '--keep', '1.5'],
  ['queue add', '--delay', '14:00:00'],
])('%s refuses %s %s', (words, flag, text) => {
  expect(() => parse(words, flag, text)).toThrow(/^Expected/);
});

it('every command uses the defaults that its help shows', () => {
  const commands = [...programs];
  for (const command of commands) {
    commands.push(...command.commands);
    for (const option of command.options.filter(({ defaultValue }) => defaultValue !== undefined)) {
      expect(command.getOptionValue(option.attributeName()), `${command.name()} ${option.flags}`).toEqual(
        option.defaultValue,
      );
    }
  }
});
