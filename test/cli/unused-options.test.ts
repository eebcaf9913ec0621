/** No command drops an option without a warning. */
import type { Command, Option } from 'commander';
import { expect, it, onTestFinished, vi } from 'vitest';
import { buildProgram } from '../../src/cli/program.ts';
import { isRepeatable, takesValue } from '../../src/cli/unused-options.ts';
import { refusal, startStub } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';

const newProgram = (): Command => buildProgram(() => Promise.resolve());

function pathsOf(command: Command): string[][] {
  if (command.commands.length === 0) return [[]];
  return command.commands.flatMap((one) => pathsOf(one).map((path) => [one.name(), ...path]));
}

function commandAt(program: Command, path: readonly string[]): Command {
  return path.reduce((command, name) => command.commands.find((one) => one.name() === name)!, program);
}

/** Two values that the option accepts. */
function valuesFor({ argChoices, parseArg, defaultValue, flags }: Option): string[] {
  const candidates = argChoices ?? ['first', 'second', '3', '5', '1s', '2s', 'a=1', 'b=2', '1m ago', '2m ago'];
  const accepted = candidates.filter((text) => {
    try {
      parseArg?.(text, defaultValue);
      return true;
    } catch {
      return false;
    }
  });
  expect(accepted.length, flags).toBeGreaterThan(1);
  return accepted.slice(0, 2);
}

it.each(pathsOf(newProgram()).map((path) => [path.join(' '), path] as const))(
  '%s uses both values of a repeated option, or warns of the first',
  async (_, path) => {
    const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    onTestFinished(() => stderr.mockRestore());
    const program = newProgram();
    const command = commandAt(program, path).action(() => undefined);
    // All options are given at once, so the rules between them must not apply.
    for (const option of command.options) Object.assign(option, { conflictsWith: [] });
    vi.spyOn(command, 'error').mockReturnValue(undefined as never);
    const given = command.options.filter(takesValue).map((option) => ({ option, values: valuesFor(option) }));
    const words = given.flatMap(({ option, values }) => values.map((value) => `${option.long}=${value}`));
    const required = command.registeredArguments.filter((one) => one.required);
    await program.parseAsync([...path, ...required.map((one) => one.argChoices?.[0] ?? '3'), ...words], {
      from: 'user',
    });

    const warnings = given
      .filter(({ option }) => !isRepeatable(option))
      .map(({ option, values }) => `flotilla: warning: only the last ${option.long} is used, not "${values[0]}"\n`);
    expect(stderr.mock.calls.flat()).toEqual(warnings);
    // The prefixes of export are collected by the command, as the tests with a node show.
    for (const { option } of given.filter((one) => isRepeatable(one.option) && path[0] !== 'export')) {
      const value: unknown = command.getOptionValue(option.attributeName());
      expect(typeof value === 'object' && Object.keys(value!).length, option.flags).toBe(2);
    }
  },
);

it.each([
  ['del --prefix a/ --prefix b/ --prefix c/', ['only the last --prefix is used, not "a/", "b/"']],
  ['del b/ --prefix a/ --prefix', ['only the last --prefix is used, not "a/"']],
  ['del --prefix a/ --prefix a/', []],
  ['--timeout 20s get k --timeout 30s', ['only the last --timeout is used, not "20s"']],
  ['elect e --try', ['--try has no effect without a value to campaign with']],
  ['elect e v --try', []],
  ['lock l --kill-after 1s', ['--kill-after has no effect without a command']],
  ['backup missing --verify --cluster ab', ['--cluster has no effect on a file']],
  ['recover --data missing --lost n2 --plan a --plans b', ['--plans has no effect with --plan']],
])('%s warns of %j', async (line, warnings) => {
  const node = await startStub(() => refusal('forbidden'));
  onTestFinished(() => node.close());
  const { stderr } = await runInProcess(line.split(' '), { environment: { FLOTILLA_SERVER: node.url } });
  expect(stderr.match(/(?<=^flotilla: warning: ).*/gm) ?? []).toEqual(warnings);
});
