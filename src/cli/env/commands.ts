/** Declares `flotilla env`. */
import { Argument, InvalidArgumentError, type Command } from 'commander';
import { clientCommand, followsDashes, isAfterDashesWithoutNeed, literalOption } from '../keys/commands.ts';
import { mayBeEmpty, refuseTrailingDashes, refuseUnused } from '../unused-options.ts';
import type { EnvFlags } from './env-run.ts';
import { reasonForReserving } from './reserved-names.ts';

const namesHelp = `
With the prefix app/, the key app/db/host is DB_HOST, and app/logLevel is
LOG_LEVEL. The variables replace inherited ones of the same name.`;

export function addEnvCommand(program: Command): void {
  const env = clientCommand(program, 'env');
  const askForDashes = (): never =>
    env.error('flotilla: env takes one prefix. To run a command, use "flotilla env PREFIX -- COMMAND ARGUMENTS".');
  // Otherwise "env app/ psql -h db" would print the help, run nothing and succeed.
  env.addHelpText('before', () => (env.args.findIndex((word) => word.startsWith('-')) > 1 ? askForDashes() : ''));
  env
    .description('print keys as environment variables, or run a command with them')
    .usage('[options] <prefix> [-- command...]')
    .argument('<prefix>', 'the folder of the keys; app means app/')
    .addArgument(mayBeEmpty(new Argument('[command...]', 'runs without a shell')))
    .option('--allow <name>', 'let a key set this reserved variable, such as PATH or NODE_OPTIONS; repeatable', names)
    .option('--allow-empty', 'succeed even if no key has the prefix')
    .addOption(literalOption())
    .addHelpText('after', namesHelp)
    .action(async (prefix: string, command: readonly string[], flags: EnvFlags) => {
      if (isAfterDashesWithoutNeed([prefix, ...command])) {
        env.error(
          'flotilla: no prefix precedes the --, perhaps because a variable is not set. ' +
            'Use "flotilla env PREFIX -- COMMAND", or omit the -- to print the variables.',
        );
      }
      if (command.length === 0) refuseTrailingDashes(env, 'Name a command, or omit the -- to print the variables.');
      else if (followsDashes(command)) refuseUnused(env, ['--json'], 'with a command');
      else askForDashes();
      if (flags.json === true) refuseUnused(env, ['--allow'], 'with --json, which reserves no name');
      const unreserved = flags.allow?.find((name) => reasonForReserving(name) === undefined);
      if (unreserved !== undefined) {
        env.error(`flotilla: --allow ${unreserved} has no effect, because that name is not reserved. Omit it.`);
      }
      await (await import('./env-run.ts')).runEnv(prefix, command, flags);
    });
}

function names(text: string, previous: readonly string[] = []): readonly string[] {
  if (/^\w+(,\w+)*$/.test(text)) return [...previous, ...text.toUpperCase().split(',')];
  throw new InvalidArgumentError('Expected the name of a variable, such as NODE_OPTIONS.');
}
