/** How `flotilla watch` tells its prefix from its command. No watch is started. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { complete } from '../../src/cli/completion.ts';
import { runWatch } from '../../src/cli/keys/watch-run.ts';
import { buildProgram, runCommandLine } from '../../src/cli/program.ts';

vi.mock('../../src/cli/keys/watch-run.ts', () => ({ runWatch: vi.fn<() => void>() }));

const runNode = (): Promise<void> => Promise.resolve();

/** The prefix and the command, or the usage error. */
async function parsed(line: string): Promise<unknown> {
  const words = line.split(' ').map((word) => word.replace('""', ''));
  const { argv } = process;
  process.argv = ['node', 'flotilla', ...words];
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => {
    process.argv = argv;
    process.exitCode = undefined;
    stderr.mockRestore();
    vi.mocked(runWatch).mockClear();
  });
  await runCommandLine(words, runNode);
  return vi.mocked(runWatch).mock.lastCall?.slice(0, 2) ?? `${process.exitCode} ${stderr.mock.calls.join('')}`;
}

it.each([
  ['watch', undefined],
  ['watch -- -p', '-p'],
  ['watch -- --', '--'],
  ['watch --prefix -- p', 'p'],
])('%s has no command', async (line, prefix) => {
  expect(await parsed(line)).toEqual([prefix, []]);
});

it.each([
  ['watch p', 'p'],
  ['watch ""', ''],
  ['watch p --prefix', 'p'],
  ['watch --prefix=-p', '-p'],
  ['watch --key k', undefined],
  ['--json watch p --initial', 'p'],
])('%s leaves the words after -- to the command', async (line, prefix) => {
  const command = 'node --json --version -h -- x';
  expect(await parsed(`${line} -- ${command}`)).toEqual([prefix, command.split(' ')]);
});

it.each([
  ['watch p echo', /^2 .*flotilla watch PREFIX -- COMMAND/],
  ['watch p echo --json', /^2 .*flotilla watch PREFIX -- COMMAND/],
  ['watch p q -- echo', /^2 .*flotilla watch PREFIX -- COMMAND/],
  ['watch -- echo hello', /^2 .*flotilla watch PREFIX -- COMMAND/],
  ['watch --key k --', /^2 .*nothing follows the --/],
  ['watch p --coalesce', /^2 .*--coalesce needs a command/],
  ['watch p --no-transactions', /^2 .*--no-transactions has no effect without a command/],
  ['watch p --key k -- echo', /^2 .*either a prefix or --key/],
])('%s is refused', async (line, message) => {
  expect(await parsed(line)).toMatch(message);
});

it.each(['watch p -- ', 'watch --key k -- '])('"%s" completes a path', (line) => {
  expect(complete(buildProgram(runNode), line.split(' '))).toEqual(['files']);
});
