import { InvalidArgumentError, Option, type Command } from 'commander';
import { generationMax } from '../../api/limits.ts';
import { clientCommand } from '../keys/commands.ts';
import { addPointOptions } from './archive-options.ts';
import type { RestoreFlags } from './restore-run.ts';

export function addRestoreCommand(program: Command): void {
  const abort = new Option('--abort', 'instead, delete what an unfinished restore imported and reopen the cluster');
  const only = new Option(
    '--credentials-only',
    'restore only the roles and tokens, also into a cluster that holds keys',
  );
  addPointOptions(clientCommand(program, 'restore'))
    .description('restore a backup, or a point of an archive, into an empty cluster')
    .argument('[file]', 'the backup file, - for standard input, or an archive: a directory or s3://bucket/path')
    .option('--credentials', "also restore the backup's roles and tokens, or an archive's newest")
    .option('--no-credentials', 'restore only the keys; a cluster with tokens needs one of these two options')
    .addOption(only.conflicts(['generation', 'pauseTtls']))
    .option('--pause-ttls', 'give each key the TTL that it had left, instead of counting the time since the backup')
    .option('--generation <number>', "lowest generation to continue in (default: the backup's plus one)", generation)
    .addOption(abort.conflicts(['credentials', 'credentialsOnly', 'pauseTtls', 'generation', 'at', 'cluster']))
    .action(async (file: string | undefined, flags: RestoreFlags) => {
      const { runRestore } = await import('./restore-run.ts');
      await runRestore(file, flags);
    });
}

function generation(text: string): number {
  if (/^\d{1,3}$/.test(text) && Number(text) >= 2 && Number(text) <= generationMax) return Number(text);
  throw new InvalidArgumentError(`Expected a whole number from 2 to ${generationMax}.`);
}
