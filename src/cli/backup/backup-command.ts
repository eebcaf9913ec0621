import { InvalidArgumentError, Option, type Command } from 'commander';
import { backupLimits } from '../../api/limits.ts';
import { parseTtl } from '../../api/ttl.ts';
import { followLimits } from '../../archive/limits.ts';
import { clientCommand } from '../keys/commands.ts';
import { refuseUnused } from '../unused-options.ts';
import { addClusterOption, time } from './archive-options.ts';
import type { FollowFlags } from './follow-run.ts';
import type { InspectFlags } from './inspect-run.ts';

type Flags = FollowFlags & InspectFlags & Readonly<Partial<Record<'verify' | 'follow' | 'list', boolean>>>;

/** The modes that each of these options belongs to. */
const modesOf = {
  every: ['follow'],
  keep: ['follow'],
  prefix: ['list'],
  literal: ['list'],
  from: ['list'],
  cluster: ['list', 'verify'],
} as const;

/** Leaves time for an election and several attempts at a cut. */
const timeoutMsDefault = 15_000;

export function addBackupCommand(program: Command): void {
  const verify = new Option('--verify', 'check an existing file or archive instead, without contacting a cluster');
  const list = new Option('--list', 'list the points of an archive instead, with their puts and deletes');
  const command = clientCommand(program, 'backup');
  command.options.find((option) => option.long === '--timeout')?.default(timeoutMsDefault, '15s');
  // The command copied the old default when the option was added.
  command.setOptionValueWithSource('timeout', timeoutMsDefault, 'default');
  command
    .description('write a consistent backup of all keys, or keep an archive current')
    .argument(
      '<file>',
      'the backup file, - for standard output or input, or an archive: a directory or s3://bucket/path',
    )
    .option('--credentials', 'include the roles and the hashes of the tokens (default)')
    .option('--no-credentials', 'omit them')
    .option(
      '--max-pause <time>',
      'longest pause of writes per attempt, 10ms to 2s (default: 200ms, more for distant nodes)',
      pause,
    )
    .option('--follow', 'keep an archive current until the command is stopped')
    .option('--every <time>', 'with --follow: the interval between points, 100ms to 1h (default: 10s)', every)
    .option('--keep <time>', 'with --follow: how far back points are kept (default: 7d)', keep)
    .addOption(verify.conflicts(['credentials', 'maxPause', 'follow']))
    .addOption(list.conflicts(['credentials', 'maxPause', 'follow', 'verify']))
    .option('--prefix <prefix>', 'with --list: count only the keys with this prefix')
    .option('--literal', 'with --list: accept a * as a character of the prefix')
    .option('--from <time>', 'with --list: begin at this time, such as "1h ago"', time);
  addClusterOption(command).action(async (file: string, flags: Flags) => {
    for (const [name, modes] of Object.entries(modesOf)) {
      if (!(name in flags) || modes.some((mode) => flags[mode] === true)) continue;
      program.error(`flotilla: --${name} needs ${modes.map((mode) => `--${mode}`).join(' or ')}`);
    }
    if (flags.follow === true && file === '-')
      program.error('flotilla: --follow needs a directory or s3://bucket/path');
    await run(file, flags, command);
  });
}

async function run(file: string, flags: Flags, command: Command): Promise<void> {
  if (flags.follow === true) return (await import('./follow-run.ts')).runFollow(file, flags);
  if (flags.list === true) return (await import('./inspect-run.ts')).runList(file, flags);
  const { isArchive } = await import('./archive-input.ts');
  if (flags.verify === true && (await isArchive(file))) {
    return (await import('./inspect-run.ts')).runVerifyArchive(file, flags);
  }
  refuseUnused(command, ['--cluster'], 'on a file');
  const { runBackup, runVerify } = await import('./backup-run.ts');
  return flags.verify === true ? runVerify(file, flags) : runBackup(file, flags);
}

function pause(text: string): number {
  const ms = parseTtl(text);
  if (ms !== undefined && ms >= backupLimits.pauseMsMin && ms <= backupLimits.pauseMsMax) return ms;
  throw new InvalidArgumentError('Expected 10ms to 2s, such as 500ms.');
}

function every(text: string): number {
  const ms = parseTtl(text);
  if (ms !== undefined && ms >= followLimits.everyMsMin && ms <= followLimits.everyMsMax) return ms;
  throw new InvalidArgumentError('Expected 100ms to 1h, such as 10s.');
}

/** A bare number would be seconds, and so delete nearly everything where days were meant. */
function keep(text: string): number {
  const ms = /[a-z]$/i.test(text) ? parseTtl(text) : undefined;
  if (ms !== undefined && ms >= followLimits.keepMsMin) return ms;
  throw new InvalidArgumentError('Expected 1s to 10 years with a unit, such as 12h or 30d.');
}
