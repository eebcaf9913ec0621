/** No command drops a part of its command line, or runs with what an unset shell variable has left of it. */
import type { Command, Option } from 'commander';
import { expect, it, onTestFinished } from 'vitest';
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

const paths = pathsOf(newProgram()).map((path) => [path.join(' '), path] as const);

/** Parses without running the command. Resolves to the command, or to the message of its refusal. */
async function parse(path: readonly string[], words: readonly string[]): Promise<Command | string> {
  const program = newProgram();
  const command = commandAt(program, path).action(() => undefined);
  command.configureOutput({ outputError: () => undefined });
  for (const option of command.options) option.makeOptionMandatory(false);
  const required = command.registeredArguments.filter((one) => one.required);
  const line = [...path, ...required.map((one) => one.argChoices?.[0] ?? '3'), ...words];
  return program.parseAsync(line, { from: 'user' }).then(
    () => command,
    (error: unknown) => (error as Error).message,
  );
}

const options = paths.flatMap(([name, path]) =>
  commandAt(newProgram(), path)
    .options.filter(takesValue)
    // The options that all client commands share are tried with one of them.
    .filter(({ long = '' }) => name === 'get' || !['--server', '--timeout', '--ca', '--token-file'].includes(long))
    .map((option) => ({ name: `${name} ${option.long}`, path, option })),
);

it('every option uses both of two values, or refuses them', async () => {
  for (const { name, path, option } of options) {
    const result = await parse(
      path,
      valuesFor(option).map((value) => `${option.long}=${value}`),
    );
    if (!isRepeatable(option)) expect(result, name).toContain(`${option.long} takes one value`);
    // The prefixes of export are collected by the command, as the tests with a node show.
    else if (path[0] !== 'export') {
      expect(Object.keys((result as Command).getOptionValue(option.attributeName()) as object), name).toHaveLength(2);
    }
  }
});

it('only these options may be empty', async () => {
  const accepted: string[] = [];
  for (const { name, path, option } of options) {
    if (typeof (await parse(path, [option.long!, ''])) !== 'string') accepted.push(name);
  }
  expect(accepted).toEqual(['scan --after', 'count --start', 'count --after', 'lock --value']);
});

async function runAgainstStub(words: readonly string[]) {
  let requests = 0;
  const node = await startStub(() => {
    requests += 1;
    return refusal('forbidden');
  });
  onTestFinished(() => node.close());
  return { ...(await runInProcess(words, { environment: { FLOTILLA_SERVER: node.url } })), requests };
}

/** `""` is an empty word. */
const wordsOf = (line: string): string[] => line.split(' ').map((word) => (word === '""' ? '' : word));

it.each([
  ['del --prefix a/ --prefix b/ --prefix c/', '--prefix takes one value, but got "a/", "b/" and "c/"'],
  ['del b/ --prefix a/ --prefix', '--prefix takes one value, but got "a/" and none'],
  ['--timeout 20s get k --timeout 30s', '--timeout takes one value'],
  ['increment k --keep-lease --no-keep-lease', 'either --keep-lease or --no-keep-lease'],
  ['queue clear q --state delayed --no-retries --retries', 'either --retries or --no-retries'],
  ['node add n4 --http h:1 --peer h:2 --label zone=a --label zone=b', 'zone already has the value "a"'],
  ['scan ""', 'the argument <prefix> is empty'],
  ['count --prefix ""', '--prefix is empty'],
  ['del a "" b', 'the argument <keys> is empty'],
  ['elect e ""', 'the argument <value> is empty'],
  ['node drain n1 ""', 'the argument <others> is empty'],
  ['put k v --content-type --json', '--content-type needs a value, but is followed by the option --json'],
  ['queue add q 1 --key --timeout=5s', '--key needs a value'],
  ['elect e --try', '--try has no effect without a value to campaign with'],
  ['elect e --', 'nothing follows the --'],
  ['lock l --', 'nothing follows the --'],
  ['lock -- -l', undefined],
  ['lock -- env true', 'no name precedes the --'],
  ['watch -- ./reload.sh', 'no prefix precedes the --'],
  ['watch a/ --', 'nothing follows the --'],
  ['lock l --kill-after 1s', '--kill-after has no effect without a command'],
  ['recover --data missing --lost n2 --plan a --plans b', '--plans has no effect with --plan'],
  ['recover --data missing --lost n2 --plan a --unsafe', '--unsafe has no effect with --plan'],
  ['del --prefix a/ --prefix a/', undefined],
  ['put k v --content-type=--json', undefined],
  ['put k ""', undefined],
  ['elect e v --try', undefined],
  ['cursor ""', undefined],
])('%s is refused with %j', async (line, message) => {
  const { code, stderr, requests } = await runAgainstStub(wordsOf(line));
  if (message === undefined) expect([code, stderr]).toEqual([6, expect.not.stringContaining('warning')]);
  else expect([code, requests, stderr]).toEqual([2, 0, expect.stringContaining(message)]);
});
