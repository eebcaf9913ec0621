/** The commands and the option for embedded stores. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import type { ConsoleFlags } from './console-run.ts';

/** Commands that change a cluster's members are left out, because an embedded store has no peers. */
const commandsWithData = [
  ...['put', 'get', 'del', 'increment', 'touch', 'txn', 'scan', 'count', 'watch', 'cursor', 'env'],
  ...['lock', 'locks', 'elect', 'lease', 'queue', 'backup', 'restore', 'export', 'import', 'status', 'doctor'],
  ...['partition', 'ops', 'events', 'top', 'du', 'changes'],
];

/** Call it after the client commands are added. */
export function addEmbeddedCommands(program: Command): void {
  for (const command of program.commands.filter((one) => commandsWithData.includes(one.name()))) {
    for (const leaf of command.commands.length > 0 ? command.commands : [command]) addDataOption(leaf);
  }
  program
    .command('console')
    .description('serve the web console of an embedded store on this machine')
    .addOption(dataOption('directory of the store').makeOptionMandatory())
    .option('--port <port>', 'port on 127.0.0.1 (default: a free one)', portNumber)
    .action(async (flags: ConsoleFlags) => {
      const { runConsole } = await import('./console-run.ts');
      await runConsole(flags);
    });
}

function addDataOption(command: Command): void {
  command
    .addOption(dataOption('use the embedded store in this directory instead of a server'))
    .hook('preAction', () => {
      // FLOTILLA_SERVER is only a default, so it is no conflict.
      if (command.getOptionValue('data') !== undefined && command.getOptionValueSource('server') === 'cli') {
        command.error('flotilla: use either --data or --server, not both');
      }
      command.setOptionValue('command', command.name());
    });
}

function dataOption(description: string): Option {
  return new Option('--data <directory>', description).argParser((text: string) => {
    if (text === '') throw new InvalidArgumentError('Expected the path of a directory.');
    return text;
  });
}

function portNumber(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new InvalidArgumentError('Expected a port number.');
}
