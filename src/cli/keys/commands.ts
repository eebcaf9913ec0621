/** The key commands, and the flags that all client commands share. Nodes need no client, so it is loaded on demand. */
import { Argument, InvalidArgumentError, Option, type Command } from 'commander';
import { parseTtl } from '../../api/ttl.ts';
import type { CountFlags, IncrementFlags, PutFlags, ScanFlags } from './run.ts';
import type { ClientFlags } from '../session/session.ts';
import type { WatchFlags } from './watch-run.ts';
import type { DelFlags } from './delete-run.ts';
import { mayBeEmpty, refuseTrailingDashes } from '../unused-options.ts';

export interface PrefixOption {
  /** True if `--prefix` has no value, as in etcdctl's `del user/ --prefix`. */
  readonly prefix?: string | true;
}

export function addClientCommands(program: Command): void {
  addPut(program);
  addGet(program);
  addDel(program);
  addIncrement(program);
  addTouch(program);
  addScan(program);
  addCount(program);
  addWatch(program);
  addCursor(program);
  addStatus(program);
}

function addPut(program: Command): void {
  clientCommand(program, 'put')
    .alias('set')
    .description('store a value')
    .usage('[options] <key> <value>')
    .argument('<key>')
    .addArgument(mayBeEmpty(new Argument('[value]', 'the value, or - to read it from standard input')))
    .option('--literal', 'store the argument even if it is -, as a script must for a variable')
    .addOption(new Option('--stdin', 'store standard input, without a value argument').conflicts('literal'))
    .option('--ttl <time>', 'time to live: 1500ms, 60s, 1h30m, 1d, or seconds')
    .addOption(new Option('--keep-ttl', 'keep the expiry time of an existing key').conflicts('ttl'))
    .option('--lease <id>', 'delete the key when this lease ends')
    .addOption(new Option('--keep-lease', 'keep an existing key attached to its lease').conflicts('lease'))
    .option('--if-match <etag>', 'write only if the key has this ETag; * if it exists', quotedETags)
    .option('--if-none-match <etag>', '* to write only if the key does not exist', quotedETags)
    .option('--content-type <type>', 'media type of the value (default: application/octet-stream)')
    .action(async (key: string, argument: string | undefined, flags: PutFlags) => {
      const value =
        argument ?? (flags.stdin === true ? '-' : program.error("flotilla: missing required argument 'value'"));
      if (flags.stdin === true && value !== '-') program.error('flotilla: use either a value or --stdin, not both');
      const { runPut } = await import('./run.ts');
      await runPut(key, value, flags);
    });
}

function addGet(program: Command): void {
  clientCommand(program, 'get')
    .description('print the value of a key')
    .argument('<key>')
    .option('--stale', 'read from any replica, even without a leader; prints the staleness to stderr')
    .action(async (key: string, flags: ClientFlags & { readonly stale?: boolean }) => {
      const { runGet } = await import('./run.ts');
      await runGet(key, flags);
    });
}

function addDel(program: Command): void {
  clientCommand(program, 'del')
    .aliases(['delete', 'rm'])
    .description('delete keys, or all keys with a prefix')
    .argument('[keys...]')
    .addOption(new Option('--prefix [prefix]', 'delete all keys with this prefix').conflicts('ifMatch'))
    .addOption(literalOption())
    .option('--if-match <etag>', 'delete only if the key has this ETag', quotedETags)
    .addOption(new Option('--dry-run', 'only count the keys that would be deleted').conflicts('ifMatch'))
    .option('-y, --yes', 'delete a prefix without asking; only a terminal is asked')
    .option('--keep-changed', 'with --prefix, keep the keys that are written meanwhile, as after a question')
    .action(async (keys: string[], flags: DelFlags & PrefixOption) => {
      const target = argumentOrPrefix(program, keys[0], flags);
      if (target === undefined) program.error("flotilla: missing required argument 'key'");
      if (keys.length > 1 && (flags.prefix ?? flags.ifMatch) !== undefined) {
        program.error('flotilla: --prefix and --if-match cannot be used with several arguments');
      }
      if (flags.keepChanged === true && flags.prefix === undefined) {
        program.error('flotilla: --keep-changed needs --prefix. For one key, use --if-match');
      }
      const { runDel, runDelPrefix } = await import('./delete-run.ts');
      await (flags.prefix === undefined ? runDel(keys, flags) : runDelPrefix(target, flags));
    });
}

function addIncrement(program: Command): void {
  clientCommand(program, 'increment')
    .alias('incr')
    .description('add to a counter and print its new value')
    .argument('<key>')
    .argument('[by]', 'the amount, which may be negative (default: 1)', amount)
    .option('--by <amount>', 'the same as the argument', amount)
    .option('--ttl <time>', 'time to live if the counter has none: 1500ms, 60s, 1h30m, 1d, or seconds')
    .option('--keep-lease', 'keep an existing counter attached to its lease (the default)')
    .option('--no-keep-lease', 'detach an existing counter from its lease')
    .action(async (key: string, by: bigint | undefined, flags: IncrementFlags) => {
      if (by !== undefined && flags.by !== undefined)
        program.error('flotilla: use either an argument or --by, not both');
      const { runIncrement } = await import('./run.ts');
      await runIncrement(key, by === undefined ? flags : { ...flags, by });
    });
}

function addTouch(program: Command): void {
  clientCommand(program, 'touch')
    .description('give a key a new time to live, keeping its value and ETag')
    .argument('<key>')
    .argument('[ttl]', 'time to live from now: 1500ms, 60s, 1h30m, 1d, or seconds')
    .option('--ttl <time>', 'the same as the argument')
    .action(async (key: string, argument: string | undefined, flags: ClientFlags & { readonly ttl?: string }) => {
      const ttl = argument ?? flags.ttl;
      if (ttl === undefined || (argument !== undefined && flags.ttl !== undefined)) {
        program.error('flotilla: give one time to live, as in "flotilla touch KEY 60s"');
      }
      const { runTouch } = await import('./run.ts');
      await runTouch(key, ttl, flags);
    });
}

function addScan(program: Command): void {
  prefixCommand(program, 'scan')
    .aliases(['ls', 'list'])
    .description('list keys in order, one per line')
    .addOption(literalOption())
    .option('--values', 'print a tab and the value after each key')
    .option('--keys-only', 'omit the values from --json output')
    .option('-d, --delimiter <text>', 'list folders in place of their keys, as in --delimiter /')
    .option('--limit <count>', 'maximum number of keys', countNumber)
    .option('--reverse', 'list in descending order')
    .addOption(mayBeEmpty(new Option('--after <key>', 'continue after this key or folder')))
    .addOption(consistencyOption())
    .option('--marks', 'end with a line of JSON that holds the "ranges" for txn')
    .action(async (argument: string | undefined, flags: ScanFlags & PrefixOption) => {
      if (flags.values === true && flags.keysOnly === true) {
        program.error('flotilla: use either --values or --keys-only, not both');
      }
      const { runScan } = await import('./run.ts');
      await runScan(argumentOrPrefix(program, argument, flags), flags);
    });
}

function addCount(program: Command): void {
  prefixCommand(program, 'count')
    .description('print the number of keys')
    .addOption(literalOption())
    .addOption(mayBeEmpty(new Option('--start <key>', 'only keys from this one on')))
    .addOption(mayBeEmpty(new Option('--after <key>', 'only keys after this one')))
    .option('--end <key>', 'only keys before this one')
    .addOption(consistencyOption())
    .action(async (argument: string | undefined, flags: CountFlags & PrefixOption) => {
      const { runCount } = await import('./run.ts');
      await runCount(argumentOrPrefix(program, argument, flags), flags);
    });
}

function consistencyOption(): Option {
  const description = 'latest reads each key as it is by then, instead of all at one moment';
  return new Option('--consistency <level>', description).choices(['linearizable', 'snapshot', 'latest']);
}

function addWatch(program: Command): void {
  watchingCommand(program, 'watch')
    .description('print changes, or run a command for each, until Ctrl-C; then print the cursor to stderr')
    .usage('[options] [prefix] [-- command...]')
    .addArgument(
      mayBeEmpty(
        new Argument(
          '[command...]',
          'runs for each write or transaction, one at a time and without a shell; needs a prefix or --key',
        ),
      ),
    )
    .option('--key <key>', 'only this key')
    .option('--initial', 'first print the current entries as puts, then "synced"')
    .option('--from <cursor>', 'start at a cursor from "flotilla cursor" or an earlier watch of the same keys')
    .option('--transactions', 'print whole transactions; the default with a command')
    .option('--no-transactions', 'run the command for each change of a transaction, as soon as it arrives')
    .option('--coalesce', 'run the command once for all the changes that are waiting')
    .addHelpText('after', watchCommandHelp)
    .action(async (_prefix: unknown, _command: unknown, flags: WatchFlags & PrefixOption, { args }: Command) => {
      // Unless a flag names the keys, the first argument is the prefix, even after the --, as in "watch -- -prefix".
      const isCommandOnly = (flags.key !== undefined || typeof flags.prefix === 'string') && followsDashes(args);
      const prefix = watchedPrefix(program, isCommandOnly ? undefined : args[0], flags);
      const command = isCommandOnly ? args : args.slice(1);
      if (command.length > 0 && !followsDashes(command)) {
        program.error(
          'flotilla: too many arguments. To run a command, use "flotilla watch PREFIX -- COMMAND ARGUMENTS", ' +
            'with the prefix "" for all keys.',
        );
      }
      if (!isCommandOnly && flags.prefix === undefined && isAfterDashesWithoutNeed(args)) {
        program.error(
          'flotilla: no prefix precedes the --, perhaps because a variable is not set. ' +
            'Use "flotilla watch PREFIX -- COMMAND", or --prefix=PREFIX to print the changes.',
        );
      }
      if (flags.coalesce === true && command.length === 0) {
        program.error('flotilla: --coalesce needs a command, as in "flotilla watch PREFIX --coalesce -- COMMAND".');
      }
      if (command.length === 0) refuseTrailingDashes(program, 'Name a command, or omit the -- to print the changes.');
      if (flags.transactions === false && command.length === 0) {
        program.error('flotilla: --no-transactions has no effect without a command. Omit it.');
      }
      const { runWatch } = await import('./watch-run.ts');
      await runWatch(prefix, command, flags);
    });
}

const watchCommandHelp = `
The command reads the value on standard input, or with --json the whole event.
Its environment has FLOTILLA_EVENT_TYPE (put, delete, expire or transaction),
FLOTILLA_EVENT_KEY, _KEY_BASE64, _REVISION, _ETAG, _CONTENT_TYPE and _CURSOR.
For a transaction that changes several keys it runs once, with the type
"transaction", no key, the number of changes in FLOTILLA_EVENT_COUNT, and the
whole event as JSON on standard input.
If it fails, the watch ends with its exit code, and the printed cursor repeats
that change. With --coalesce it gets only the last of the changes, and their
number in FLOTILLA_EVENT_COUNT.`;

/** Whether the command line ends with -- and these words. Commander does not say where the -- was. */
export function followsDashes(words: readonly string[]): boolean {
  const tail = process.argv.slice(-words.length - 1);
  return ['--', ...words].every((word, at) => word === tail[at]);
}

/** The first of these arguments may then be the start of a command, as in `lock $UNSET -- sudo reboot`. */
export function isAfterDashesWithoutNeed(args: readonly string[]): boolean {
  return args[0]?.startsWith('-') === false && followsDashes(args);
}

function addCursor(program: Command): void {
  watchingCommand(program, 'cursor')
    .description('print a cursor for "watch --from"; take it before reading keys to miss no change')
    .option('--key <key>', 'only this key')
    .option('--transactions', 'a cursor between transactions, for a watch of whole transactions')
    .action(async (argument: string | undefined, flags: WatchFlags & PrefixOption) => {
      const { runCursor } = await import('./watch-run.ts');
      await runCursor(watchedPrefix(program, argument, flags), flags);
    });
}

function addStatus(program: Command): void {
  clientCommand(program, 'status')
    .description('show the nodes and how many partitions each leads')
    .action(async (flags: ClientFlags) => {
      const { runStatus } = await import('../cluster/status-run.ts');
      await runStatus(flags);
    });
}

/** Adds a subcommand with the options that all client commands share. */
export function clientCommand(program: Command, name: string, timeoutS = 5): Command {
  const server = new Option('--server <address>', 'host:port or URL of any node, or a comma-separated list')
    .default('127.0.0.1:7001', '127.0.0.1:7001, or another node of its dev cluster')
    .env('FLOTILLA_SERVER');
  const timeout = new Option('--timeout <time>', 'request timeout, such as 500ms or 5s; a bare number is seconds')
    .default(1000 * timeoutS, `${timeoutS}s`)
    .argParser(milliseconds);
  return program
    .command(name)
    .addOption(server)
    .addOption(timeout)
    .option('--no-discovery', 'connect only to the addresses in --server (env: FLOTILLA_DISCOVERY=false)')
    .option('--ca <file>', 'connect with TLS and trust the CAs in this file (env: FLOTILLA_CA)')
    .option('--token-file <file>', 'file with the token (env: FLOTILLA_TOKEN_FILE, or the token in FLOTILLA_TOKEN)')
    .option('--allow-token-over-http', 'send the token without TLS to addresses other than loopback')
    .option('--json', 'print JSON')
    .hook('preAction', (command) => {
      command.setOptionValue('serverIsDefault', command.getOptionValueSource('server') === 'default');
    });
}

/** Rewrites `--server X get k` as `get --server X k`, for each option that `clientCommand` adds. */
export function commandFirst(program: Command, words: readonly string[]): readonly string[] {
  const rest = [...words];
  const names: string[] = [];
  const options: string[] = [];
  for (let command: Command | undefined = program; command !== undefined && command.commands.length > 0;) {
    const [word] = rest;
    if (word === undefined) return names;
    if (/^--(server|data|timeout|ca|token-file)$/.test(word)) options.push(...rest.splice(0, 2));
    else if (/^--((json|no-discovery|allow-token-over-http)$|(server|data|timeout|ca|token-file)=)/.test(word))
      options.push(...rest.splice(0, 1));
    else {
      names.push(...rest.splice(0, 1));
      command = command.commands.find((one) => one.name() === word || one.aliases().includes(word));
    }
  }
  return [...names, ...options, ...rest];
}

export function prefixCommand(program: Command, name: string, timeoutS?: number): Command {
  return clientCommand(program, name, timeoutS)
    .argument('[prefix]', 'only keys with this prefix')
    .option('--prefix [prefix]', 'the same as the argument');
}

/** For a command that calls `refusePattern`. */
export function literalOption(): Option {
  return new Option('--literal', 'accept a * as a character of the prefix, even if no key has it');
}

export function argumentOrPrefix(
  program: Command,
  argument: string | undefined,
  { prefix }: PrefixOption,
): string | undefined {
  if (prefix === true && argument === undefined) program.error('flotilla: --prefix needs a value');
  if (typeof prefix !== 'string') return argument;
  if (argument !== undefined) program.error('flotilla: use either an argument or a --prefix value, not both');
  return prefix;
}

/** The argument `""` selects all keys, because a command can follow only a prefix. */
function watchingCommand(program: Command, name: string): Command {
  const command = prefixCommand(program, name).addOption(literalOption());
  command.registeredArguments.forEach(mayBeEmpty);
  return command;
}

function watchedPrefix(
  program: Command,
  argument: string | undefined,
  flags: WatchFlags & PrefixOption,
): string | undefined {
  const prefix = argumentOrPrefix(program, argument, flags);
  if (prefix !== undefined && flags.key !== undefined)
    program.error('flotilla: use either a prefix or --key, not both');
  return prefix;
}

/** Restores the quotes that a shell removes from `--if-match "1-2"`. */
function quotedETags(text: string): string {
  return /^[\d\s,-]+$/.test(text) ? text.replaceAll(/\d+-\d+/g, '"$&"') : text;
}

function milliseconds(text: string): number {
  // Within a minute, "M" cannot mean months.
  const ms = parseTtl(text.toLowerCase(), Math.floor);
  if (ms !== undefined && ms <= 60_000) return ms;
  throw new InvalidArgumentError('Expected 1ms to 60s, such as 500ms or 5s. A bare number is seconds.');
}

function amount(text: string): bigint {
  if (!/^[+-]?[0-9]+$/.test(text)) throw new InvalidArgumentError('Expected an integer, such as 5 or -1.');
  return BigInt(text);
}

export function countNumber(text: string): number {
  if (!/^[0-9]{1,9}$/.test(text) || Number(text) === 0) throw new InvalidArgumentError('Expected a number above 0.');
  return Number(text);
}
