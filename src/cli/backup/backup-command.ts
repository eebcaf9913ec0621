import { InvalidArgumentError, Option, type Command } from 'commander';
import { backupLimits } from '../../api/limits.ts';
import { parseTtl } from '../../api/ttl.ts';
import type { BackupFlags } from './backup-run.ts';
import { clientCommand } from '../keys/commands.ts';

export function addBackupCommand(program: Command): void {
  const verify = new Option('--verify', 'check an existing file instead, without contacting a cluster');
  const command = clientCommand(program, 'backup');
  // Leaves time for an election and several attempts at a cut.
  command.options.find((option) => option.long === '--timeout')?.default(15_000, '15s');
  command
    .description('write a consistent backup of all keys while the cluster serves')
    .argument('<file>', 'the backup file, or - for standard output (with --verify: standard input)')
    .option('--credentials', 'include the roles and the hashes of the tokens')
    .option('--max-pause <time>', 'longest pause of writes per attempt, 10ms to 2s (default: 200ms)', pause)
    .addOption(verify.conflicts(['credentials', 'maxPause']))
    .action(async (file: string, flags: BackupFlags & { readonly verify?: boolean }) => {
      const { runBackup, runVerify } = await import('./backup-run.ts');
      await (flags.verify === true ? runVerify(file, flags) : runBackup(file, flags));
    });
}

function pause(text: string): number {
  const ms = parseTtl(text);
  if (ms !== undefined && ms >= backupLimits.pauseMsMin && ms <= backupLimits.pauseMsMax) return ms;
  throw new InvalidArgumentError('Expected 10ms to 2s, such as 500ms.');
}
