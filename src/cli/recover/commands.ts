/** The offline recovery commands: `flotilla recover` and `flotilla unquarantine`. */
import { InvalidArgumentError, type Command } from 'commander';
import type { UnquarantineOptions } from '../../server/recovery/unquarantine.ts';
import { refuseUnused } from '../unused-options.ts';
import type { RecoverFlags } from './recover-run.ts';

export function addRecover(program: Command): void {
  program
    .command('recover')
    .description('force recovery of partitions that permanently lost their majority (a dry run without --unsafe)')
    .requiredOption('--data <directory>', 'data directory of a surviving node, which must be stopped')
    .requiredOption('--lost <nodeIds>', 'comma-separated ids of the permanently lost nodes', nodeIds)
    .option('--plan <file>', 'only write a summary of the local replicas to a file, for the other survivors')
    .option('--plans <files...>', 'the --plan files of the other survivors')
    .option('--unsafe', 'perform the recovery; writes stored only on the lost nodes are lost')
    .option('--begin-empty', 'recreate partitions with no surviving replica as empty')
    .option('--cluster-name-is <name>', 'confirm the cluster name without a prompt')
    .action(async (flags: RecoverFlags, command: Command) => {
      if (flags.plan !== undefined)
        refuseUnused(command, ['--plans', '--begin-empty', '--unsafe', '--cluster-name-is'], 'with --plan');
      const { runRecover } = await import('./recover-run.ts');
      await runRecover(flags);
    });
  program
    .command('unquarantine')
    .description('verify and restore a quarantined data directory, when no majority is left to rebuild the node')
    .requiredOption('--data <directory>', 'data directory of the node, which must be stopped')
    .option('--from <directory>', 'the quarantined directory (default: the most recent one)')
    .option('--dry-run', 'verify without restoring')
    .option('--replace', 'if the data directory now belongs to another cluster, move that data to a subdirectory')
    .option('--unsafe', 'accept a directory that may be stale, or that was found corrupt while the node ran')
    .action(async (options: UnquarantineOptions) => {
      const { runUnquarantine } = await import('./unquarantine-run.ts');
      await runUnquarantine(options);
    });
}

const nodeIdPattern = /^[A-Za-z0-9._-]{1,64}$/;

function nodeIds(text: string): readonly string[] {
  const ids = text.split(',').map((id) => id.trim());
  if (!ids.every((id) => nodeIdPattern.test(id))) throw new InvalidArgumentError('Expected names like n2,n3.');
  return ids;
}
