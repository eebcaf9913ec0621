/** `txn`, `locate`, `doctor` and `completion`. */
import { Argument, type Command } from 'commander';
import { clientCommand } from './keys/commands.ts';
import type { ClientFlags } from './session/session.ts';
import type { DoctorFlags } from './doctor/run.ts';

export function addToolCommands(program: Command): void {
  clientCommand(program, 'txn')
    .description('run a transaction; exits with code 4 if a comparison fails')
    .argument('[file]', 'JSON with compare, ranges, then and else: a file, the text, or - for standard input', '-')
    .action(async (source: string, flags: ClientFlags) => {
      const { runTxn } = await import('./keys/txn-run.ts');
      await runTxn(source, flags);
    });
  clientCommand(program, 'locate')
    .description('show the partition, leader and replicas of keys')
    .argument('<keys...>')
    .action(async (keys: readonly string[], flags: ClientFlags) => {
      const { runLocate } = await import('./keys/locate-run.ts');
      await runLocate(keys, flags);
    });
  clientCommand(program, 'doctor')
    .description('check the health of the cluster and suggest fixes; exits with code 1 if a check fails')
    .option('--strict', 'also exit with code 1 for a warning or a skipped check')
    .action(async (flags: DoctorFlags) => {
      const { runDoctor } = await import('./doctor/run.ts');
      await runDoctor(flags);
    });
  program
    .command('completion')
    .description('print a script that completes commands and flags in your shell')
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh', 'fish']))
    .action(async (shell: 'bash' | 'zsh' | 'fish') => {
      const { completionScript } = await import('./completion.ts');
      process.stdout.write(completionScript(shell));
    });
}
