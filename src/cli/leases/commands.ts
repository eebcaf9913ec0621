/** The commands for leases, locks and elections. */
import { Argument, InvalidArgumentError, Option, type Command } from 'commander';
import { parseWait } from '../../api/ttl.ts';
import { clientCommand, isAfterDashesWithoutNeed, literalOption } from '../keys/commands.ts';
import type { ClientFlags } from '../session/session.ts';
import { mayBeEmpty, refuseTrailingDashes, refuseUnused } from '../unused-options.ts';
import type { GrantFlags } from './lease-run.ts';
import type { ElectFlags, LockFlags, LocksFlags } from './lock-run.ts';

const leases = (): Promise<typeof import('./lease-run.ts')> => import('./lease-run.ts');
const locks = (): Promise<typeof import('./lock-run.ts')> => import('./lock-run.ts');

export function addLeaseCommands(program: Command): void {
  addLease(program.command('lease').description('manage leases, which delete their keys when they end'));
  addLock(program);
  addElect(program);
  clientCommand(program, 'locks')
    .description('show who holds locks, and how many wait')
    .argument('[name]', 'only this lock')
    .option('--prefix <prefix>', 'only locks whose names have this prefix')
    .addOption(literalOption())
    .action(async (name: string | undefined, flags: LocksFlags) => {
      if (name !== undefined && flags.prefix !== undefined) {
        program.error('flotilla: use either a name or --prefix, not both');
      }
      await (await locks()).runLocks(name, flags);
    });
}

function addLease(lease: Command): void {
  clientCommand(lease, 'grant')
    .alias('create')
    .description('create a lease and print its id; it expires unless it is renewed')
    .argument('[ttl]', 'time to live, from 1s to 24h: 90s, 1h30m, or seconds')
    .option('--ttl <time>', 'the same as the argument')
    .option('--near <key>', "place the lease in this key's partition, where attaching keys is cheapest")
    .action(async (argument: string | undefined, flags: GrantFlags) => {
      const ttl = argument ?? flags.ttl;
      if (ttl === undefined || (argument !== undefined && flags.ttl !== undefined)) {
        lease.error('flotilla: give one time to live, as in "flotilla lease grant 60s"');
      }
      await (await leases()).runGrant(ttl, flags);
    });
  clientCommand(lease, 'keepalive')
    .aliases(['keep-alive', 'renew'])
    .description('renew a lease until Ctrl-C; it then expires after its time to live')
    .argument('<id>')
    .option('--once', 'renew it once and exit')
    .action(async (id: string, flags: ClientFlags) => (await leases()).runKeepAlive(id, flags));
  clientCommand(lease, 'get')
    .alias('timetolive')
    .description('show the time that a lease has left')
    .argument('<id>')
    .option('--keys', 'also list the attached keys')
    .action(async (id: string, flags: ClientFlags) => (await leases()).runGet(id, flags));
  clientCommand(lease, 'list')
    .alias('ls')
    .description('list the leases of this token, or all leases for an administrator')
    .action(async (flags: ClientFlags) => (await leases()).runList(flags));
  clientCommand(lease, 'revoke')
    .aliases(['del', 'delete', 'rm'])
    .description('end a lease, or all leases of a token, and delete their keys')
    .argument('[id]')
    .option('--owner <token-id>', 'end all leases of this token, by name or id; a revoked one needs its id')
    .action(async (id: string | undefined, flags: ClientFlags & { readonly owner?: string }) => {
      const { owner } = flags;
      if (id !== undefined && owner === undefined) await (await leases()).runRevoke(id, flags);
      else if (id === undefined && owner !== undefined) await (await leases()).runRevokeAll(owner, flags);
      else lease.error('flotilla: give either the id of a lease or --owner with the id of a token');
    });
}

function addLock(program: Command): void {
  const lock = contenderCommand(program, 'lock');
  const askForDashes = (): never =>
    program.error('flotilla: put -- before the command, as in "flotilla lock NAME -- COMMAND ARGUMENTS"');
  // Otherwise "lock l pg_dump -h db" would print the help, run nothing and succeed.
  lock.addHelpText('before', () => (lock.args.findIndex((word) => word.startsWith('-')) > 1 ? askForDashes() : ''));
  lock
    .description('run a command while holding a lock, or hold it until Ctrl-C')
    .usage('[options] <name> [-- command...]')
    .addArgument(
      mayBeEmpty(new Argument('[command...]', 'runs without a shell, with the fencing token in FLOTILLA_LOCK_TOKEN')),
    )
    .addOption(
      mayBeEmpty(
        new Option('--value <text>', 'describes the holder in "flotilla locks" (default: host name and process id)'),
      ),
    )
    .option(
      '--kill-after <time>',
      'time from SIGTERM to SIGKILL when the lock is lost; above a tenth of the TTL, the command may overlap with ' +
        'the next holder (default: a twentieth of the TTL)',
      durationMs,
    )
    .action(async (name: string, command: readonly string[], flags: LockFlags) => {
      // Otherwise a flag that was meant for the command would silently be taken as one of ours.
      const tail = process.argv.slice(process.argv.length - command.length);
      if (command.some((word, i) => word !== tail[i])) askForDashes();
      if (isAfterDashesWithoutNeed([name, ...command])) {
        lock.error(
          'flotilla: no name precedes the --, perhaps because a variable is not set. Use "flotilla lock NAME -- COMMAND".',
        );
      }
      if (command.length === 0) {
        refuseUnused(lock, ['--kill-after'], 'without a command');
        refuseTrailingDashes(lock, 'Name a command, or omit the -- to hold the lock until Ctrl-C.');
      }
      await (await locks()).runLock(name, command, flags);
    });
}

function addElect(program: Command): void {
  contenderCommand(program, 'elect')
    .description('become the leader until Ctrl-C, or without a value print the current leader')
    .argument('[value]', 'what observers see while this candidate leads, such as its address')
    .option('-l, --observe', 'print the leader and each new one until Ctrl-C')
    .addOption(new Option('--listen').hideHelp().implies({ observe: true }))
    .action(async (name: string, value: string | undefined, flags: ElectFlags, elect: Command) => {
      if (value !== undefined && flags.observe === true) {
        program.error('flotilla: use either a value or --observe, not both');
      }
      if (value === undefined) {
        refuseUnused(elect, ['--ttl', '--wait', '--try'], 'without a value to campaign with');
        refuseTrailingDashes(elect, 'Give a value to campaign with, or omit the -- to print the leader.');
      }
      const { runLeader, runLock, runObserve } = await locks();
      if (value !== undefined) await runLock(name, [], { ...flags, value });
      else await (flags.observe === true ? runObserve : runLeader)(name, flags);
    });
}

function contenderCommand(program: Command, name: string): Command {
  return clientCommand(program, name)
    .argument('<name>')
    .option('--ttl <time>', 'how long the lock outlives this process if it dies, from 1s to 24h (default: 10s)')
    .option('--wait <time>', 'give up with exit code 4 after this long (default: no limit)', durationMs)
    .addOption(new Option('--try', 'do not wait; the same as --wait 0').conflicts('wait'));
}

function durationMs(text: string): number {
  const ms = parseWait(text);
  if (ms !== undefined) return ms;
  throw new InvalidArgumentError('Expected a duration such as 500ms, 30s or 5m. A bare number is seconds.');
}
